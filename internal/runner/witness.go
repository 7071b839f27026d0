//go:build linux

package runner

import (
	"fmt"
	"io"
	"os"
	"os/signal"
	"sync"
	"syscall"
	"time"
)

// WitnessName is the name under which the witness runs. It must not contain "raftlock": a signal
// from "pkill -f raftlock" would then look as if the job had got it too.
const WitnessName = "signal-witness"

const (
	// roundTrip is a signal that only the runner sends to the witness. Signals with lower numbers
	// are delivered first, so when it is reported, all earlier signals have been reported.
	roundTrip = syscall.Signal(60)
	// witnessTimeout limits the wait for that report.
	witnessTimeout = time.Second
)

// Witness runs in a process that stays in the caller's process group, and reports each signal that it
// gets as one byte. Nobody has a reason to signal only the witness, so such a signal was sent to the
// whole group or service, and the job got it too. The kernel gives the runner no other way to find
// that out.
//
// Witness returns when the runner is gone.
func Witness() error {
	signals := catch(append([]syscall.Signal{roundTrip}, forwarded...)...)
	signal.Ignore(syscall.SIGTTIN, syscall.SIGTTOU)
	if err := closeInherited(); err != nil {
		return err
	}
	line := os.NewFile(inheritedLine, "runner")
	go func() {
		for s := roundTrip; ; s = (<-signals).(syscall.Signal) { // the first report says that it is ready
			_, _ = line.Write([]byte{byte(s)}) // if the runner is gone, the read below ends
		}
	}()
	_, err := io.Copy(io.Discard, line)
	return err
}

// witness is the runner's side of a Witness.
type witness struct {
	process *os.Process
	ready   chan struct{} // closed when it reports signals, or is gone
	gone    chan struct{}
	answers chan struct{} // gets a value for each roundTrip

	mu   sync.Mutex
	seen map[syscall.Signal]time.Time // when each signal was last reported
}

func startWitness(program []string) (*witness, error) {
	line, far, err := socketPair()
	if err != nil {
		return nil, err
	}
	defer far.Close()
	process, err := startHelper(WitnessName, program, far, nil)
	if err != nil {
		_ = line.Close()
		return nil, fmt.Errorf("start %s: %w", WitnessName, err)
	}
	w := &witness{
		process: process, ready: make(chan struct{}), gone: make(chan struct{}), answers: make(chan struct{}, 1),
		seen: map[syscall.Signal]time.Time{},
	}
	go w.read(line)
	return w, nil
}

func (w *witness) read(line *os.File) {
	defer close(w.gone)
	defer line.Close()
	report := make([]byte, 1)
	_, err := line.Read(report)
	close(w.ready)
	for err == nil {
		if _, err = line.Read(report); err == nil {
			w.note(syscall.Signal(report[0]))
		}
	}
	if state, err := w.process.Wait(); err == nil {
		w.note(state.Sys().(syscall.WaitStatus).Signal()) // it may have come before the witness could catch it
	}
}

func (w *witness) note(s syscall.Signal) {
	if s == roundTrip {
		select {
		case w.answers <- struct{}{}:
		default:
		}
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.seen[s] = time.Now()
}

// catchUp returns when the witness has reported all signals that were sent to it so far.
func (w *witness) catchUp() {
	timeout := time.After(witnessTimeout)
	select {
	case <-w.ready:
	case <-timeout:
		return
	}
	select {
	case <-w.answers: // a late one
	default:
	}
	_ = w.process.Signal(roundTrip) // if it fails, the witness is gone
	select {
	case <-w.answers:
	case <-w.gone:
	case <-timeout:
	}
}

// saw returns when the witness last reported a signal, or the zero time.
func (w *witness) saw(s syscall.Signal) time.Time {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.seen[s]
}

func (w *witness) dismiss() {
	_ = w.process.Kill()
	<-w.gone
}
