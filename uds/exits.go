//go:build linux && !portable

package uds

import (
	"errors"
	"fmt"
	"os"
	"sync"
	"syscall"

	"golang.org/x/sys/unix"
)

// exitsAtOnce is the maximum number of events that one epoll_wait returns.
const exitsAtOnce = 128

// exits watches many processes for their exit, with a single goroutine: the one that
// calls run.
type exits struct {
	epoll *os.File
	raw   syscall.RawConn

	// mu guards the rest, and the fields of every exit.
	mu     sync.Mutex
	closed bool
	next   uint64
	// watched is keyed by a unique id, not by descriptor number. Descriptor numbers are reused, so a
	// stale epoll event could otherwise report the exit of the wrong process.
	watched map[uint64]*exit
}

// exit watches one process, and closes gone when the process exits. pidfd stays open
// until then, or until its reference count (holds) drops to 0.
type exit struct {
	of    *exits
	gone  chan struct{}
	pidfd int
	id    uint64
	holds int
}

func newExits() (*exits, error) {
	fd, err := unix.EpollCreate1(unix.EPOLL_CLOEXEC)
	if err != nil {
		return nil, fmt.Errorf("watch for exits: %w", err)
	}
	// Make the descriptor nonblocking, so that waiting uses Go's poller and blocks no thread.
	if err := unix.SetNonblock(fd, true); err != nil {
		_ = unix.Close(fd)
		return nil, fmt.Errorf("watch for exits: %w", err)
	}
	e := &exits{epoll: os.NewFile(uintptr(fd), "exits"), watched: make(map[uint64]*exit)}
	if e.raw, err = e.epoll.SyscallConn(); err != nil {
		_ = e.epoll.Close()
		return nil, fmt.Errorf("watch for exits: %w", err)
	}
	return e, nil
}

// run closes the channel of each process that exits. It returns after close.
func (e *exits) run() error {
	events := make([]unix.EpollEvent, exitsAtOnce)
	var n int
	var failed error
	for {
		err := e.raw.Read(func(fd uintptr) bool {
			n, failed = unix.EpollWait(int(fd), events, 0)
			if errors.Is(failed, unix.EINTR) {
				n, failed = 0, nil
				return true
			}
			return n != 0 || failed != nil
		})
		if err = errors.Join(err, failed); err != nil {
			return e.failure(err)
		}
		for _, event := range events[:n] {
			e.exited(eventID(event))
		}
	}
}

// failure returns the error for run to return. It is nil if the cause was a call of
// close.
func (e *exits) failure(err error) error {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.closed {
		return nil
	}
	return fmt.Errorf("watch for exits: %w", err)
}

func (e *exits) exited(id uint64) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if x, ok := e.watched[id]; ok {
		e.drop(x)
		close(x.gone)
	}
}

// watch starts to watch the process of pidfd. From now on pidfd belongs to e, which
// closes it even if watch fails. The new exit has one reference.
func (e *exits) watch(pidfd int) (*exit, error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.closed {
		_ = unix.Close(pidfd)
		return nil, os.ErrClosed
	}
	e.next++
	x := &exit{of: e, gone: make(chan struct{}), pidfd: pidfd, id: e.next, holds: 1}
	event := newEvent(x.id)
	if err := e.control(unix.EPOLL_CTL_ADD, pidfd, &event); err != nil {
		_ = unix.Close(pidfd)
		return nil, fmt.Errorf("watch a process: %w", err)
	}
	e.watched[x.id] = x
	return x, nil
}

func (e *exits) control(op, pidfd int, event *unix.EpollEvent) (err error) {
	outer := e.raw.Control(func(fd uintptr) { err = unix.EpollCtl(int(fd), op, pidfd, event) })
	return errors.Join(outer, err)
}

// drop stops watching a process. The caller holds mu. The pidfd is removed from epoll explicitly:
// after a mere close it would stay registered while a forked child still has a copy.
func (e *exits) drop(x *exit) {
	delete(e.watched, x.id)
	_ = e.control(unix.EPOLL_CTL_DEL, x.pidfd, nil)
	_ = unix.Close(x.pidfd)
	x.pidfd = -1
}

// close makes run return, and closes all descriptors. The channels of processes that
// have not exited will never be closed.
func (e *exits) close() {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.closed {
		return
	}
	e.closed = true
	for _, x := range e.watched {
		e.drop(x)
	}
	_ = e.epoll.Close()
}

// newEvent stores id in the 64-bit user data of an epoll event.
func newEvent(id uint64) unix.EpollEvent {
	return unix.EpollEvent{Events: unix.EPOLLIN, Fd: int32(uint32(id)), Pad: int32(uint32(id >> 32))}
}

func eventID(e unix.EpollEvent) uint64 {
	return uint64(uint32(e.Fd)) | uint64(uint32(e.Pad))<<32
}
