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

// wardenSignal is a signal that the warden got.
type wardenSignal struct{ number syscall.Signal }

func (s wardenSignal) Signal()        {}
func (s wardenSignal) String() string { return s.number.String() }

// relay passes the runner's signals to the warden until ctx ends, so that the job gets each of
// them once.
func relay(ctx context.Context, signals <-chan os.Signal, w *witness, warden *line) {
	// own records when the runner itself last got each signal. A signal that only its children (the
	// witness and the warden) got has not reached the job.
	own := map[syscall.Signal]time.Time{}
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
				s, isOwn := caught.(syscall.Signal)
				if isOwn {
					own[s] = time.Now()
				} else {
					s = caught.(wardenSignal).number
				}
				warden.send(order{Arrived: s})
				gathered = append(slices.DeleteFunc(gathered, func(old syscall.Signal) bool { return old == s }), s)
			}
		}
		w.catchUp()
		for _, s := range gathered {
			since := first.Add(-sameWithin)
			toGroup := w.saw(s).After(since) && own[s].After(since)
			warden.send(order{Forward: s, SentToGroup: toGroup})
			// After Ctrl-Z the shell waits for this process to stop, unless "fg" has come already.
			if s == syscall.SIGTSTP && toGroup && w.saw(s).After(w.saw(syscall.SIGCONT)) {
				raise(s)
			}
		}
	}
}
