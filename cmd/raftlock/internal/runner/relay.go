//go:build linux

package runner

import (
	"context"
	"os"
	"slices"
	"syscall"
	"time"
)

const (
	// gatherFor is how long the runner keeps a signal before it asks the witness. systemd and
	// timeout(1) signal the runner first, and the other processes a moment later.
	gatherFor = 50 * time.Millisecond
	// sameWithin is how much earlier than the runner the witness may report the same signal.
	sameWithin = 500 * time.Millisecond
)

// relay passes the runner's signals to the warden until ctx ends, so that the job gets each of
// them once.
func relay(ctx context.Context, signals <-chan os.Signal, w *witness, warden *line) {
	for {
		var gathered []syscall.Signal
		var first time.Time
		var over <-chan time.Time
		for gathering := true; gathering; {
			select {
			case <-ctx.Done():
				return
			case <-over:
				gathering = false
			case caught := <-signals:
				if over == nil {
					first, over = time.Now(), time.After(gatherFor)
				}
				s := caught.(syscall.Signal)
				warden.send(order{Arrived: s})
				gathered = append(slices.DeleteFunc(gathered, func(old syscall.Signal) bool { return old == s }), s)
			}
		}
		w.catchUp()
		for _, s := range gathered {
			toGroup := w.saw(s).After(first.Add(-sameWithin))
			warden.send(order{Forward: s, SentToGroup: toGroup})
			// After Ctrl-Z the shell waits for this process to stop, unless "fg" has come already.
			if s == syscall.SIGTSTP && toGroup && w.saw(s).After(w.saw(syscall.SIGCONT)) {
				raise(s)
			}
		}
	}
}
