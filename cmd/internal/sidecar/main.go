//go:build linux || darwin

// Package sidecar is the command raftlock-sidecar: its flags, settings, output and signals.
// The agent itself is package agent/daemon.
package sidecar

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os/signal"
	"strings"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/raftlock/raftlock/cmd/internal/completion"
	"github.com/raftlock/raftlock/cmd/internal/output"
	"github.com/raftlock/raftlock/internal/typed"
)

// Main runs the agent as os.Args says, and returns its exit status.
func Main() int {
	relaxTimers()
	limitGarbage()
	// The first signal stops the agent cleanly. After it, signals are no longer caught,
	// so a second one kills the process.
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	context.AfterFunc(ctx, stop)
	cmd := newCommand()
	flush := serveOutput(cmd)
	status := execute(ctx, cmd)
	flush()
	if status != restartInPlace {
		return status
	}
	// If an upgrade has replaced the file, this starts the new version, as a supervisor would.
	if path, _ := ownPath(); path != "" && ctx.Err() == nil {
		startAgain(path)
	}
	return exitFailed
}

// These are the exit statuses besides 0.
const (
	exitFailed = 1
	exitUsage  = 64 // sysexits.h: EX_USAGE
	// restartInPlace is not a real exit status: see errRestartInPlace.
	restartInPlace = -1
)

// failure is an error that was not caused by wrong flags or settings.
type failure struct{ error }

func (f failure) Unwrap() error { return f.error }

func asFailure(err error) error {
	if err == nil {
		return nil
	}
	return failure{err}
}

// execute runs the command, prints one error per line, and returns the exit status.
func execute(ctx context.Context, cmd *cobra.Command) int {
	completion.Strict(cmd)
	// Only a command line that cannot be parsed needs the help. Later errors say what is wrong with a value or a file.
	next := "\nraftlock-sidecar --help lists the flags"
	cmd.PersistentPreRun = func(*cobra.Command, []string) { next = "" }
	err := cmd.ExecuteContext(ctx)
	if err == nil {
		return 0
	}
	code := exitUsage
	if errors.As(err, new(failure)) {
		code = exitFailed
	}
	stderr := cmd.ErrOrStderr()
	if output.ToJournal(stderr) {
		stderr = &output.JournalWriter{To: stderr, Level: slog.LevelError}
	}
	// If printing fails, there is no way to report that.
	_, _ = fmt.Fprintf(stderr, "raftlock-sidecar:\n  %s%s\n", strings.ReplaceAll(typed.Printable(err.Error()), "\n", "\n  "), next)
	if errors.Is(err, errRestartInPlace) {
		return restartInPlace
	}
	return code
}
