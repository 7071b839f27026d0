// Package cli is the raftlock CLI: it runs a command under a lock, shows locks and the cluster, and
// starts a demo cluster. It is an ordinary client of the agent's socket. Only "raftlock admin" and
// "raftlock snapshot" can do more than an application; they use the admin socket.
//
// Users can rely on three things: the exit statuses that "raftlock help" lists; errors go to standard
// error and say what is allowed or what to do next; and --json prints the Go SDK's types, where it has them.
// Output without --json may change. The guarantees of "raftlock run" and "raftlock demo" are in
// cmd/internal/runner and cmd/internal/demo.
//
// This package starts a few goroutines, and waits for all of them: a signal handler, a progress
// reporter for a waiting acquire, and three for "raftlock top" (polling the agent, watching
// changes, reading keys).
package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"runtime"
	"syscall"

	"github.com/raftlock/raftlock/cmd/internal/completion"
	"github.com/raftlock/raftlock/cmd/internal/console"
	"github.com/raftlock/raftlock/cmd/internal/exitcode"
)

// Main runs the command that os.Args names, and returns its exit status.
func Main() int {
	// Commands mostly wait. With more CPUs, Go starts more threads, and they count against ulimit -u.
	// With this, a witness that is a fork, and the join beside the acquire, "raftlock run" has 17 threads
	// instead of 22 (54 with 64 CPUs), and a short job takes 24% less time at a round trip of 30 ms.
	runtime.GOMAXPROCS(1)
	return execute(context.Background(), os.Args[1:], os.Stdout, os.Stderr)
}

// execute is the whole program: it parses the arguments, runs the command, prints the
// error if there is one, and returns the exit status.
func execute(ctx context.Context, args []string, stdout, stderr io.Writer) int {
	root := newRoot()
	root.SetArgs(args)
	root.SetOut(stdout)
	root.SetErr(stderr)
	completion.Strict(root)
	cmd, err := root.ExecuteContextC(ctx)
	var exit *exitError
	switch {
	case err == nil:
		return 0
	case errors.As(err, &exit):
	case isWriteError(err):
		exit = &exitError{code: exitcode.Output, err: fmt.Errorf("the output could not be written: %w", err)}
	default:
		// Our commands return only exitErrors and write errors, so this is a usage error from
		// cobra.
		exit = &exitError{code: exitcode.Usage, err: errors.New(usage(cmd.CommandPath(), err))}
	}
	if exit.err != nil {
		// console.Log never blocks. A direct write to a standard error that nobody reads could keep
		// the program from exiting.
		log := console.OpenLog(stderr)
		_, _ = fmt.Fprintf(log, "raftlock: %s\n", cleanError(exit.err))
		log.Close()
	}
	if exit.signal != 0 {
		dieOf(exit.signal)
	}
	return exit.code
}

// exitError ends the program with an exit status. err is nil if everything has been printed
// already. If signal is not 0, the program kills itself with that signal instead.
type exitError struct {
	code   int
	err    error
	signal syscall.Signal
}

func (e *exitError) Error() string { return fmt.Sprintf("exit status %d: %v", e.code, e.err) }

func (e *exitError) Unwrap() error { return e.err }

// exit returns an exitError, or nil for status 0 without an error.
func exit(code int, err error) error {
	if code == 0 && err == nil {
		return nil
	}
	return &exitError{code: code, err: err}
}
