//go:build linux && !portable

package runner

import (
	"context"
	"os"
	"slices"
	"syscall"
	"time"
)

const (
	// gatherFor is how long the runner delays a signal before checking whether the whole process
	// group received it. systemd and timeout(1) signal the runner first, and the other processes a
	// moment later.
	gatherFor = 50 * time.Millisecond
	// sameWithin is the window for matching signals: one that the witness process reported up to
	// this long before the runner's copy counts as the same signal.
	sameWithin = 500 * time.Millisecond
)

// wardenSignal is a signal that the warden got.
type wardenSignal struct{ number syscall.Signal }

func (s wardenSignal) Signal()        {}
func (s wardenSignal) String() string { return s.number.String() }

// relay forwards this process's signals to the warden, the command's parent, until ctx ends. It
// marks signals that went to the whole process group, so that the job does not get them twice. It
// answers the warden's questions when no signal is left to report.
func relay(ctx context.Context, signals <-chan os.Signal, questions <-chan struct{}, w *witness, warden *line) {
	// own records when the runner itself last got each signal. A signal that reached only the
	// runner's children (as with pkill -P) was not sent to the group, and must be forwarded.
	own := map[syscall.Signal]time.Time{}
	asked := false
	for {
		var gathered []syscall.Signal
		var first time.Time
		var over <-chan time.Time
		for gathering := true; gathering; {
			if asked && len(gathered) == 0 {
				if FlushSignals(); len(signals) == 0 {
					asked = false
					warden.send(order{Confirmed: true})
				}
			}
			select {
			case <-ctx.Done():
				return
			case <-questions:
				asked = true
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
			// SIGCONT discards a pending SIGTSTP, so after a quick "fg" the witness may have missed
			// Ctrl-Z. If the job were suspended now, nothing would continue it. The price is that a
			// SIGTSTP sent only to this process is ignored for sameWithin after "fg".
			if s == syscall.SIGTSTP && !toGroup && w.saw(syscall.SIGCONT).After(since) {
				continue
			}
			warden.send(order{Forward: s, SentToGroup: toGroup})
			// After Ctrl-Z, suspend this process too, because the shell waits for it to stop. Skip
			// that if SIGCONT ("fg") has already arrived.
			if s == syscall.SIGTSTP && toGroup {
				suspend(func() bool {
					w.catchUp()
					return !w.saw(s).After(w.saw(syscall.SIGCONT))
				})
			}
		}
	}
}
