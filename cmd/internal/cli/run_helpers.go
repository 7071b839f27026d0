//go:build linux && !portable

package cli

import (
	"errors"
	"fmt"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/raftlock/raftlock/cmd/internal/exitcode"
	"github.com/raftlock/raftlock/cmd/internal/runner"
)

// newWarden returns the hidden command that holds the lock and is the parent of the user's command
// (see cmd/internal/runner).
func newWarden() *cobra.Command {
	return &cobra.Command{
		Use:    runner.WardenCommand + " LINE ALARM",
		Hidden: true,
		Args:   cobra.ExactArgs(2),
		RunE: func(cmd *cobra.Command, args []string) error {
			line, err1 := strconv.Atoi(args[0])
			alarm, err2 := strconv.Atoi(args[1])
			if err := errors.Join(err1, err2); err != nil {
				return internalOnly(err)
			}
			return internalOnly(runner.Warden(cmd.Context(), line, alarm))
		},
	}
}

// newExec returns the hidden command that becomes the user's command, if that has to find its own
// PID in systemd's variables (see cmd/internal/runner).
func newExec() *cobra.Command {
	return &cobra.Command{
		Use:                runner.ExecCommand + " RUNNER PROGRAM ARGV...",
		Hidden:             true,
		DisableFlagParsing: true,
		Args:               cobra.MinimumNArgs(3),
		RunE:               func(_ *cobra.Command, args []string) error { return exit(runner.Exec(args)) },
	}
}

// internalOnly explains the error of a hidden command that was not started by raftlock run.
func internalOnly(err error) error {
	if err == nil {
		return nil
	}
	return exit(exitcode.Usage, fmt.Errorf("%w; only raftlock run may start this command", err))
}
