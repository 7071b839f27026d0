package cli

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"sync"
	"syscall"
	"time"

	"github.com/raftlock/raftlock/cmd/internal/exitcode"
)

// interruptedBy is the cause of a context that a signal cancelled.
type interruptedBy struct{ signal syscall.Signal }

func (c interruptedBy) Error() string { return fmt.Sprintf("interrupted (%v)", c.signal) }

// interruptible returns a context that ends at the first INT, TERM or HUP, with interruptedBy as
// its cause. The returned function stops catching signals and waits for the goroutine.
func interruptible(ctx context.Context) (context.Context, func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	idle := make(chan struct{})
	signals := make(chan os.Signal, 1)
	for _, s := range []os.Signal{syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP} {
		if !signal.Ignored(s) { // nohup ignores HUP, and a script's background jobs ignore INT
			signal.Notify(signals, s)
		}
	}
	// A second Stop would return while the first still delivers signals, to a channel that is then closed.
	stop := sync.OnceFunc(func() { signal.Stop(signals) })
	go func() {
		defer close(idle)
		if s, ok := <-signals; ok {
			cancel(interruptedBy{s.(syscall.Signal)})
			stop() // a second signal kills the process
		}
	}()
	return ctx, func() {
		stop()
		close(signals) // a signal that has arrived still becomes the cause
		<-idle
		cancel(nil)
	}
}

// withSignalStatus sets err's exit status to 128+n if signal n cancelled ctx.
func withSignalStatus(ctx context.Context, err error) error {
	var by interruptedBy
	if err == nil || !errors.As(context.Cause(ctx), &by) {
		return err
	}
	if told, ok := errors.AsType[*exitError](err); ok {
		err = told.err
	}
	ending := &exitError{code: exitcode.Signal + int(by.signal), err: err}
	if by.signal == syscall.SIGINT && hasTerminal() {
		ending.signal = by.signal
	}
	return ending
}

// hasTerminal reports whether this process has a controlling terminal, in which case a SIGINT may
// come from Ctrl-C.
func hasTerminal() bool {
	tty, err := os.Open("/dev/tty")
	return err == nil && tty.Close() == nil
}

// dieOf kills this process with s (INT, TERM or HUP). After Ctrl-C, bash aborts a script only if
// the command was killed by the signal; exit status 130 is not enough. dieOf returns if the signal
// has no effect, as for PID 1 in a container.
func dieOf(s syscall.Signal) {
	if os.Getpid() == 1 {
		return
	}
	signal.Reset(s)
	if self, err := os.FindProcess(os.Getpid()); err == nil && self.Signal(s) == nil {
		time.Sleep(time.Second) // another thread may get the signal
	}
}
