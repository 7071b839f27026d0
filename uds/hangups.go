//go:build linux && !portable

package uds

import (
	"fmt"

	"golang.org/x/sys/unix"
)

// hangUps finds the connections whose clients have hung up, without looking at idle ones.
type hangUps struct {
	epoll  int
	events []unix.EpollEvent
}

func newHangUps() (*hangUps, error) {
	epoll, err := unix.EpollCreate1(unix.EPOLL_CLOEXEC)
	if err != nil {
		return nil, fmt.Errorf("watch for hang-ups: %w", err)
	}
	return &hangUps{epoll: epoll}, nil
}

// add also asks for EPOLLIN. Linux would not need that, but every emulation of it has to wake readers at a hang-up.
func (h *hangUps) add(fd int32) error {
	return unix.EpollCtl(h.epoll, unix.EPOLL_CTL_ADD, int(fd), &unix.EpollEvent{Events: unix.EPOLLIN, Fd: fd})
}

func (h *hangUps) remove(fd int32) { _ = unix.EpollCtl(h.epoll, unix.EPOLL_CTL_DEL, int(fd), nil) }

func (h *hangUps) close() { _ = unix.Close(h.epoll) }

// among returns every connection whose client hung up before the call. added has all that were added, by descriptor.
func (h *hangUps) among(added map[int32]*conn) (gone []*conn, err error) {
	if len(h.events) < len(added) {
		h.events = make([]unix.EpollEvent, 2*len(added))
	}
	n, err := unix.EpollWait(h.epoll, h.events, 0)
	if err != nil {
		return nil, err
	}
	for _, e := range h.events[:n] {
		if c := added[e.Fd]; c != nil && e.Events&unix.EPOLLHUP != 0 {
			gone = append(gone, c)
		}
	}
	return gone, nil
}
