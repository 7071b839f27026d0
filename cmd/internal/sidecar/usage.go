//go:build linux || darwin

package sidecar

import (
	"cmp"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// noArguments rejects positional arguments.
func noArguments(cmd *cobra.Command, args []string) error {
	if len(args) == 0 {
		return nil
	}
	cmd.SuggestionsMinimumDistance = 2 // cobra's default, which only its own check sets
	if near := cmd.SuggestionsFor(args[0]); len(near) > 0 {
		return fmt.Errorf("unknown command %q for %s%s", args[0], cmd.CommandPath(), didYouMean(near))
	}
	return fmt.Errorf("unknown command %q for %s: give settings as --flag=value or --config FILE. The agent starts without a command, "+
		"and locks and status are commands of raftlock", args[0], cmd.CommandPath())
}

// explainFlag improves the error about a flag that is unknown or has a wrong value.
func explainFlag(cmd *cobra.Command, err error) error {
	if invalid, ok := errors.AsType[*pflag.InvalidValueError](err); ok {
		return fmt.Errorf("--%s: %w", invalid.GetFlag().Name, invalid.Unwrap())
	}
	if unknown, ok := errors.AsType[*pflag.NotExistError](err); ok {
		word := cmp.Or(unknown.GetSpecifiedShortnames(), unknown.GetSpecifiedName()) // -dev is meant as --dev
		near := similar(flagName(word), names(cmd.Flags(), nil))
		for i := range near {
			near[i] = "--" + near[i]
		}
		return fmt.Errorf("%w%s", err, didYouMean(near))
	}
	return err
}

// similar returns the names that resemble a word or begin with it. Cobra offers this only for commands.
func similar(word string, names []string) []string {
	parent := &cobra.Command{SuggestionsMinimumDistance: min(max(2, len(word)/3), 5)}
	for _, name := range names {
		parent.AddCommand(&cobra.Command{Use: name, Run: func(*cobra.Command, []string) {}})
	}
	return parent.SuggestionsFor(fmt.Sprintf("%.40s", word))
}

// didYouMean returns the end of an error about an unknown name, or "" if no name is similar.
func didYouMean(near []string) string {
	if len(near) == 0 {
		return ""
	}
	return "; did you mean " + strings.Join(near, " or ") + "?"
}
