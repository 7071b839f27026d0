//go:build linux || darwin

package sidecar

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/raftlock/raftlock/internal/shell"
	"github.com/raftlock/raftlock/internal/typed"
)

// noArguments rejects positional arguments, and suggests what may have been meant.
func noArguments(cmd *cobra.Command, args []string) error {
	if len(args) == 0 {
		return nil
	}
	word := args[0]
	below := []string{}
	for _, c := range cmd.Commands() {
		below = append(below, c.Name())
	}
	switch near := typed.Nearest(word, below); {
	case strings.TrimLeft(word, "\u2010\u2011\u2012\u2013\u2014\u2212") != word:
		return fmt.Errorf("%q begins with a dash that is not a hyphen: type --%s", word, strings.TrimLeft(word, "-\u2010\u2011\u2012\u2013\u2014\u2212"))
	case near != "":
		return fmt.Errorf("unknown command %q: did you mean %s %s?", word, cmd.CommandPath(), near)
	case slices.Contains([]string{"true", "false", "yes", "no", "on", "off"}, strings.ToLower(word)):
		return fmt.Errorf("unknown command %q: if it belongs to the flag before it, write --flag=%s", word, word)
	case strings.HasSuffix(word, ".yaml"), strings.HasSuffix(word, ".yml"):
		return fmt.Errorf("unknown command %q: to read settings from a file, write --config %s", word, shell.Quote(word))
	case cmd.HasParent():
		return fmt.Errorf("unknown command %q for %s", word, cmd.CommandPath())
	}
	return fmt.Errorf("unknown command %q: raftlock-sidecar starts the agent without a command; for locks and status, use the CLI, as in raftlock status", word)
}

// explainFlag improves the error about a flag that is unknown or has a wrong value. It
// suggests what may have been meant.
func explainFlag(cmd *cobra.Command, err error) error {
	if invalid := new(pflag.InvalidValueError); errors.As(err, &invalid) {
		return fmt.Errorf("--%s: %w", invalid.GetFlag().Name, invalid.Unwrap())
	}
	unknown := new(pflag.NotExistError)
	if !errors.As(err, &unknown) {
		return err
	}
	name := unknown.GetSpecifiedName()
	if letters := unknown.GetSpecifiedShortnames(); letters != "" {
		name, _, _ = strings.Cut(letters, "=") // pflag reads -dev as -d, -e and -v
	}
	name, known := strings.ReplaceAll(strings.ToLower(name), "_", "-"), names(cmd.Flags(), nil)
	if ours := ourSettings(name, known, func(flag string) string { return "--" + flag }); ours != "" {
		return fmt.Errorf("%w: %s", err, ours)
	}
	if near := typed.Nearest(name, known); near != "" {
		return fmt.Errorf("%w: did you mean --%s?", err, near)
	}
	return err
}
