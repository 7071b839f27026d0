//go:build linux

package runner

import (
	"encoding/gob"
	"os"
	"sync"
	"syscall"
)

// order is a message from the runner to the warden. The first message is the Config.
type order struct {
	// Joined is true when the runner has joined the session. Failure is the error if it could not.
	Joined  bool
	Failure string
	// Arrived is a signal that the runner has just got. Forward follows with the same signal when the
	// runner knows whether it was sent to the whole process group.
	Arrived, Forward syscall.Signal
	SentToGroup      bool
}

// report is a message from the warden to the runner. The goroutine that supervises the job sends
// none, so a suspended runner never makes it wait.
type report struct {
	// Signal was sent to the warden. The runner decides whether to forward it.
	Signal syscall.Signal
	// Pass asks the runner to join the session. It is never put in an argument or an environment
	// variable, because others can read those.
	Pass string
	// Done is true when the job is gone and the warden is about to exit. Code is the exit status and Error
	// the message. Failed is true if Code is not the command's own, even if --quiet omits Error.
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

// send drops errors: if the other process is gone, the next read says so.
func (l *line) send(message any) {
	l.mu.Lock()
	defer l.mu.Unlock()
	_ = l.encoder.Encode(message)
}
