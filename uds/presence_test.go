package uds

import (
	"sync"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"
)

func startPresence(t *testing.T) *presence {
	p := new(presence)
	if err := p.start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(p.stop)
	return p
}

// connectedAfter returns a connection that was made after a position, and a function that closes the client's end.
func connectedAfter(t *testing.T, position uint64) (c *conn, hangUp func()) {
	syscall.ForkLock.RLock() // a child process would keep the client's end open
	defer syscall.ForkLock.RUnlock()
	fds, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM, 0)
	if err != nil {
		t.Fatal(err)
	}
	unix.CloseOnExec(fds[1])
	hangUp = sync.OnceFunc(func() { _ = unix.Close(fds[1]) })
	t.Cleanup(func() {
		hangUp()
		_ = unix.Close(fds[0])
	})
	return &conn{fd: int32(fds[0]), seen: lastSeen{bound: position}}, hangUp
}

func wantBound(t *testing.T, p *presence, what string, c *conn, want uint64) {
	t.Helper()
	if got := p.bound(c); got != want {
		t.Fatalf("%s: the bound is %d, want %d", what, got, want)
	}
}

func TestOneMarkFindsAllHangUps(t *testing.T) {
	p := startPresence(t)
	stays, _ := connectedAfter(t, 1)
	p.add(stays)
	leaving := make(map[*conn]func())
	for range 300 {
		c, hangUp := connectedAfter(t, 1)
		p.add(c)
		leaving[c] = hangUp
	}
	p.mark(5)
	for _, hangUp := range leaving {
		hangUp()
	}
	p.mark(7)
	wantBound(t, p, "open", stays, 7)
	for c := range leaving {
		wantBound(t, p, "hung up", c, 5)
	}
}

func TestEarlierMarksDoNotCount(t *testing.T) {
	p := startPresence(t)
	other, _ := connectedAfter(t, 1)
	p.add(other)
	c, hangUp := connectedAfter(t, 2)
	hangUp()
	p.mark(5)
	p.add(c)
	wantBound(t, p, "when it is accepted", c, 2)
	p.mark(7)
	wantBound(t, p, "after the next mark", c, 2)
}

func TestReusedDescriptorHasItsOwnBound(t *testing.T) {
	p := startPresence(t)
	old, _ := connectedAfter(t, 1)
	p.add(old)
	p.mark(5)
	p.remove(old)
	next := &conn{fd: old.fd}
	p.add(next)
	p.remove(old)
	p.mark(7)
	wantBound(t, p, "old", old, 5)
	wantBound(t, p, "new", next, 7)
}
