package console

import (
	"io"
	"os"
	"os/signal"
	"syscall"
	"time"

	"golang.org/x/term"
)

const (
	// logLinesMax is how many lines can wait to be written. More lines than that are
	// lost.
	logLinesMax = 64
	// logCloseMax is how long Close waits for the last lines.
	logCloseMax = time.Second
)

// Log writes lines to standard error without blocking, so that output problems cannot delay work on
// the lock. Standard error may be a full or broken pipe, a closed terminal, or a file on a full
// disk.
//
// One goroutine writes the lines. Close waits for it, with a timeout.
type Log struct {
	// Terminal is true if the output is a terminal.
	Terminal bool

	lines chan []byte
	done  chan struct{}
}

// OpenLog returns a Log that writes to w. Call SurviveLostOutput too.
func OpenLog(w io.Writer) *Log {
	l := &Log{lines: make(chan []byte, logLinesMax), done: make(chan struct{})}
	if f, ok := w.(*os.File); ok {
		l.Terminal = IsTerminal(f)
	}
	go func() {
		defer close(l.done)
		for line := range l.lines {
			_, _ = w.Write(line) // there is no way to report an error
		}
	}()
	return l
}

// Write queues a copy of a line. It never waits and never fails.
func (l *Log) Write(line []byte) (int, error) {
	select {
	case l.lines <- append([]byte(nil), line...):
	default:
	}
	return len(line), nil
}

// Close returns when all lines are written, or a second later. Do not call Write after Close.
func (l *Log) Close() {
	close(l.lines)
	select {
	case <-l.done:
	case <-time.After(logCloseMax):
	}
}

// fileTooLarge is SIGXFSZ. Package syscall has no name for it on Windows.
const fileTooLarge = syscall.Signal(25)

// SurviveLostOutput catches SIGPIPE and SIGXFSZ, so that a failed write returns an error instead of
// killing this process. It does not ignore the signals, because child processes would inherit that.
func SurviveLostOutput() {
	for _, s := range []os.Signal{syscall.SIGPIPE, fileTooLarge} {
		if !signal.Ignored(s) {
			signal.Notify(make(chan os.Signal, 1), s)
		}
	}
}

// IsTerminal reports whether f is a terminal. Other character devices, such as /dev/null, do not
// count.
func IsTerminal(f *os.File) bool { return term.IsTerminal(int(f.Fd())) }
