//go:build linux && !portable

package runner

import (
	"fmt"
	"os"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/raftlock/raftlock/internal/sleep"
)

// witnessName is the process name of the helper that detects signals sent to the whole process
// group. It must not contain "raftlock", or "pkill -f raftlock" would look like such a signal and
// not be forwarded to the job.
const witnessName = "signal-witness"

const (
	// roundTrip is the signal with which the runner flushes the witness's reports. Lower-numbered
	// signals are delivered first, so once the witness reports roundTrip, it has reported all
	// earlier signals.
	roundTrip = syscall.Signal(60)
	// witnessTimeout limits the wait for the witness to report roundTrip.
	witnessTimeout = time.Second
)

// witness is the runner's side of a helper process that detects signals sent to the whole process
// group or service, which the kernel does not distinguish from others. The helper stays in the caller's
// group, and reports each signal as one byte. Nobody signals it alone, so the job has received each
// reported signal too. It exits when the runner is gone.
type witness struct {
	process *os.Process
	gone    chan struct{}
	answers chan struct{} // gets a value for each roundTrip

	mu   sync.Mutex
	seen map[syscall.Signal]time.Time // when each signal was last reported
}

// startWitness starts the helper. It sees every signal that is sent after that.
func startWitness() (*witness, error) {
	line, far, err := socketPair()
	if err != nil {
		return nil, err
	}
	defer far.Close()
	pid, err := forkWitness(int(far.Fd()), append([]syscall.Signal{roundTrip}, slices.DeleteFunc(slices.Clone(forwarded), isIgnored)...))
	if err != nil {
		_ = line.Close()
		return nil, fmt.Errorf("start %s: %w", witnessName, err)
	}
	w := &witness{gone: make(chan struct{}), answers: make(chan struct{}, 1), seen: map[syscall.Signal]time.Time{}}
	w.process, _ = os.FindProcess(pid) // never fails on Linux
	go w.read(line)
	return w, nil
}

func (w *witness) read(line *os.File) {
	defer close(w.gone)
	defer line.Close()
	for report := make([]byte, 1); ; w.note(syscall.Signal(report[0])) {
		if _, err := line.Read(report); err != nil {
			break
		}
	}
	_, _ = w.process.Wait()
}

func (w *witness) note(s syscall.Signal) {
	if s == roundTrip {
		sleep.Wake(w.answers)
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.seen[s] = time.Now()
}

// catchUp returns when the witness has reported all signals that were sent to it so far.
func (w *witness) catchUp() {
	select {
	case <-w.answers: // discard a late answer to an earlier call
	default:
	}
	_ = w.process.Signal(roundTrip) // if it fails, the witness is gone
	select {
	case <-w.answers:
	case <-w.gone:
	case <-time.After(witnessTimeout):
	}
}

// saw returns when the witness last reported a signal, or the zero time.
func (w *witness) saw(s syscall.Signal) time.Time {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.seen[s]
}

// is reports whether pid is the witness, and not a later process with its PID.
func (w *witness) is(pid int) bool {
	select {
	case <-w.gone:
		return false
	default:
		return pid == w.process.Pid
	}
}

func (w *witness) dismiss() {
	_ = w.process.Kill()
	<-w.gone
}
