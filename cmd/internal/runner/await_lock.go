//go:build linux && !portable

package runner

import (
	"context"
	"syscall"

	"github.com/raftlock/raftlock/cmd/internal/exitcode"
	"github.com/raftlock/raftlock/internal/closing"
	raftlock "github.com/raftlock/raftlock/sdk/go"
)

// awaitLock waits for the lock. If a signal or the death of the runner (the parent process)
// interrupts the wait, it returns no lock and the exit status 128 + signal.
func (w *warden) awaitLock(ctx context.Context) (*raftlock.Session, *raftlock.Lock, int, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	type outcome struct {
		session *raftlock.Session
		lock    *raftlock.Lock
		err     error
	}
	done := make(chan outcome, 1)
	go func() {
		session, lock, err := w.acquire(ctx)
		done <- outcome{session, lock, err}
	}()
	reserveThreads()
	for ended, orders := 0, w.orders; ; {
		select {
		case o, alive := <-orders:
			if o.Pass != "" {
				w.lastJoin = o
			}
			if ended = o.interruption(alive); ended != 0 {
				orders = nil
				cancel()
			}
		case o := <-done:
			if ended != 0 && o.lock != nil {
				// The lock was granted despite the interruption, so release it.
				return nil, nil, ended, w.releaseLock(ctx, o.session, o.lock, closing.Ordinary)
			}
			if ended != 0 {
				return nil, nil, ended, nil
			}
			if o.err == nil {
				return o.session, o.lock, 0, nil
			}
			code, err := w.explainRefusal(o.err)
			return nil, nil, code, err
		}
	}
}

// interruption returns the exit status if this message from the runner means that the command must not
// start, and otherwise 0. alive is false if the runner is gone.
func (o order) interruption(alive bool) int {
	switch {
	case !alive:
		return exitcode.Signal + int(syscall.SIGKILL)
	case ends(o.Arrived):
		return exitcode.Signal + int(o.Arrived)
	}
	return 0
}
