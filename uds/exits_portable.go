//go:build darwin || (linux && portable)

package uds

import (
	"errors"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// exitPoll is how often each watched process is looked up.
const exitPoll = 50 * time.Millisecond

// process is what lookUp finds out about a PID.
type process struct {
	command string
	started uint64
	zombie  bool
}

// exits watches processes for their exit by polling, in the goroutine that calls run.
type exits struct {
	closed chan struct{}
	close  func() // makes run return

	mu      sync.Mutex // guards the rest, and the fields of every exit
	next    uint64
	watched map[uint64]*exit
}

// exit watches one process, and closes gone when the process exits.
type exit struct {
	of      *exits
	gone    chan struct{}
	pid     int32
	started uint64
	id      uint64
	holds   int
}

func newExits() (*exits, error) {
	e := &exits{closed: make(chan struct{}), watched: map[uint64]*exit{}}
	e.close = sync.OnceFunc(func() { close(e.closed) })
	return e, nil
}

// run closes the channel of each process that exits. It returns after close.
func (e *exits) run() error {
	for {
		select {
		case <-e.closed:
			return nil
		case <-time.After(exitPoll):
		}
		e.mu.Lock()
		for _, x := range e.watched {
			if x.hasExited() {
				e.drop(x)
				close(x.gone)
			}
		}
		e.mu.Unlock()
	}
}

// drop stops watching a process. The caller holds mu.
func (e *exits) drop(x *exit) { delete(e.watched, x.id) }

// hasExited reports whether the process has certainly exited. A failed lookup proves nothing.
func (x *exit) hasExited() bool {
	now, err := lookUp(x.pid)
	if err != nil {
		return errors.Is(unix.Kill(int(x.pid), 0), unix.ESRCH)
	}
	return now.zombie || now.started != x.started
}

// withoutPidfd describes a peer, and lets e watch it if it is visible.
func (*Kernel) withoutPidfd(p *Peer, e *exits) error {
	if p.PID == 0 {
		return nil
	}
	found, err := lookUp(p.PID)
	switch {
	case outOfResources(err):
		return err
	case err != nil:
		return nil
	}
	p.Command, p.StartTicks = found.command, found.started
	e.mu.Lock()
	defer e.mu.Unlock()
	e.next++
	p.exit = &exit{of: e, gone: make(chan struct{}), pid: p.PID, started: found.started, id: e.next, holds: 1}
	e.watched[e.next] = p.exit
	return nil
}
