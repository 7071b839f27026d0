//go:build linux || darwin

package sidecar

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"slices"
	"strings"
	"syscall"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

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
		return fmt.Errorf("unknown command %q: to read settings from a file, write --config %s", word, word)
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
	if near := typed.Nearest(strings.ToLower(name), names(cmd.Flags(), nil)); near != "" {
		return fmt.Errorf("%w: did you mean --%s?", err, near)
	}
	return err
}

// whatToDo returns advice to append to a startup error, or "".
func whatToDo(err error) string {
	var network *net.OpError
	switch {
	case errors.As(err, &network) && strings.HasPrefix(network.Net, "tcp") && errors.Is(err, fs.ErrPermission):
		return "\nports below 1024 need root: give a higher one"
	case errors.Is(err, fs.ErrPermission):
		return "\nthis user may not write there. To try RaftLock out, give --dev. As a service, start it by its unit (sudo systemctl start raftlock) or as root." +
			"\nOtherwise choose places that this user may write to, with --data-dir, --socket and --admin-socket"
	case errors.Is(err, syscall.EROFS):
		return "\nthis file system is read-only: mount a writable directory there, or name one with --data-dir, --socket and --admin-socket"
	}
	return ""
}
