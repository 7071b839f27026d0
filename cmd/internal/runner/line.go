//go:build linux && !portable

package runner

import (
	"encoding/gob"
	"os"
	"sync"
	"syscall"
)

// order is a message from the runner to the warden. The first message is the Config.
type order struct {
	// Pass names a session that the runner has joined, or tried to. Failure is the error if it could not.
	Pass, Failure string
	// Arrived is a signal that the runner has just received. A later message repeats the signal in
	// Forward, once the runner knows whether the whole process group received it.
	Arrived, Forward syscall.Signal
	SentToGroup      bool
	// Confirmed answers report.Confirm: all signals that the runner has got were reported.
	Confirmed bool
}

// report is a message from the warden to the runner. None is sent while supervising the job, except
// from a separate goroutine, so a suspended runner cannot block supervision.
type report struct {
	// Signal is a signal that the warden received. The runner decides whether to forward it.
	Signal syscall.Signal
	// Pass asks the runner to join a session. It is sent here because it is a secret, and other
	// processes can read arguments and environment variables.
	Pass string
	// Confirm asks the runner to report its signals: before the command starts (see confirm.go), and before
	// and after the wait for leftovers.
	Confirm bool
	// Starting is true when the warden is about to start the job.
	Starting bool
	// Done is true when the job is gone and the warden is about to exit. Code is the exit status and Error
	// the message. Failed is true if the run itself reported an error that no signal has caused, even
	// when --quiet leaves Error empty.
	Done, Failed bool
	Code         int
	Error        string
}

// line is one end of the connection between runner and warden. It uses gob, because JSON would
// change arguments that are not UTF-8.
type line struct {
	*gob.Decoder
	file *os.File

	mu      sync.Mutex // guards encoder
	encoder *gob.Encoder
}

func newLine(file *os.File) *line {
	return &line{Decoder: gob.NewDecoder(file), file: file, encoder: gob.NewEncoder(file)}
}

// send ignores errors: if the other process has exited, the next read fails too.
func (l *line) send(message any) {
	l.mu.Lock()
	defer l.mu.Unlock()
	_ = l.encoder.Encode(message)
}
