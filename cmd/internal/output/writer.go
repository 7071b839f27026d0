package output

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// queueBytes is how many bytes of lines may wait to be written: about 5000 lines.
	queueBytes = 1 << 20
	// pieceBytes is the maximum size of one write (PIPE_BUF). A writable pipe accepts this much
	// atomically and without blocking.
	pieceBytes = 4096
	// pollEvery is the retry interval for a write that blocks or fails.
	pollEvery = 100 * time.Millisecond
	// blockedAfter is the time without any progress after which a file counts as
	// blocked.
	blockedAfter = time.Second
	// closeTimeout is how long Close waits for the last lines.
	closeTimeout = time.Second
)

// A Writer accepts lines for standard output or standard error. It may be used from any
// goroutine. Each Writer that Open returned must be closed at the end.
type Writer struct {
	std  int    // the descriptor it was opened for
	file int    // the Writer's private duplicate of std
	null int    // /dev/null
	path string // where the file was at the start; empty if it is not a regular file

	done   chan struct{} // closed when the goroutine has ended
	change *sync.Cond    // uses mu; signalled when a line was queued, or closing was set

	mu      sync.Mutex // guards the rest
	queue   [][]byte
	bytes   int // total size of queue
	leftOut int // lines dropped since the last call of report
	since   time.Time
	report  func(lines int, since time.Time)
	blocked bool      // the file accepts no writes, and std is /dev/null
	closing time.Time // when to give up; zero until Close
}

// Open returns a Writer for descriptor 1 or 2 and starts its goroutine.
func Open(std int) (*Writer, error) {
	file, err := unix.FcntlInt(uintptr(std), unix.F_DUPFD_CLOEXEC, 3)
	if err != nil {
		return nil, fmt.Errorf("duplicate descriptor %d: %w", std, err)
	}
	null, err := unix.Open(os.DevNull, unix.O_RDWR|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil, errors.Join(fmt.Errorf("open %s: %w", os.DevNull, err), unix.Close(file))
	}
	w := &Writer{std: std, file: file, null: null, path: regularPath(file), done: make(chan struct{})}
	w.change = sync.NewCond(&w.mu)
	go w.run()
	return w, nil
}

// Write queues a copy of line, or drops it if the queue is full. It never blocks, and always
// reports success.
func (w *Writer) Write(line []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.bytes+len(line) > queueBytes {
		w.leave()
		return len(line), nil
	}
	w.queue = append(w.queue, bytes.Clone(line))
	w.bytes += len(line)
	w.change.Signal()
	return len(line), nil
}

// leave counts a dropped line. The caller holds mu.
func (w *Writer) leave() {
	if w.leftOut == 0 {
		w.since = time.Now()
	}
	w.leftOut++
}

// Close waits until all lines are written, for closeTimeout at most. Lines that
// come later are lost.
func (w *Writer) Close() {
	w.mu.Lock()
	w.closing = time.Now().Add(closeTimeout)
	w.change.Signal()
	w.mu.Unlock()
	select {
	case <-w.done:
	case <-time.After(closeTimeout + pollEvery): // a write can block despite poll if another process fills the pipe
	}
}

func (w *Writer) run() {
	defer close(w.done)
	for {
		line, ok := w.next()
		if !ok || !w.write(line) {
			return
		}
	}
}

// next waits for a line. It returns false once the Writer is closed and the queue is empty.
func (w *Writer) next() (line []byte, ok bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for {
		// Report dropped lines only when the queue is at most half full. The report then fits, and
		// a slow reader does not get one after every line.
		if lines, since := w.leftOut, w.since; lines > 0 && w.report != nil && w.bytes <= queueBytes/2 {
			w.leftOut = 0
			w.mu.Unlock()
			w.report(lines, since) // it logs, and so calls Write
			w.mu.Lock()
		}
		if len(w.queue) > 0 {
			line, w.queue = w.queue[0], w.queue[1:]
			w.bytes -= len(line)
			return line, true
		}
		if !w.closing.IsZero() {
			return nil, false
		}
		w.change.Wait()
	}
}

// write writes a line, however long that takes. After Close, it returns false on a write error or
// when closeTimeout expires.
func (w *Writer) write(line []byte) bool {
	last := time.Now() // when the file last accepted something
	for len(line) > 0 {
		n := 0
		ready := []unix.PollFd{{Fd: int32(w.file), Events: unix.POLLOUT}}
		_, err := unix.Poll(ready, int(pollEvery.Milliseconds()))
		if err == nil && ready[0].Revents != 0 {
			n, err = unix.Write(w.file, line[:min(len(line), pieceBytes)])
		}
		if n > 0 {
			line, last = line[n:], time.Now()
			w.setBlocked(false)
			continue
		}
		failed := err != nil && err != unix.EINTR && err != unix.EAGAIN
		if failed || time.Since(last) > blockedAfter {
			w.setBlocked(true)
		}
		if !w.goOn(failed) {
			return false
		}
		if err != nil && err != unix.EINTR {
			time.Sleep(pollEvery) // avoid a busy loop: poll returns at once for a failing file
		}
	}
	return true
}

// goOn reports whether to retry a write: always before Close, and afterwards only for a blocked
// (not failed) write, until the deadline w.closing.
func (w *Writer) goOn(failed bool) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.closing.IsZero() || !failed && time.Now().Before(w.closing)
}

// setBlocked points descriptor w.std at /dev/null while the output is blocked, and restores it
// afterwards. The Go runtime prints a crash directly to descriptor 2. If that write blocked, the
// crashed process would never exit or be restarted.
func (w *Writer) setBlocked(blocked bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if blocked == w.blocked {
		return
	}
	w.blocked = blocked
	to := w.file
	if blocked {
		to = w.null
	}
	_ = unix.Dup2(to, w.std) // cannot fail: both descriptors are open
}
