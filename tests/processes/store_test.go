package processes

import (
	"errors"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/raftlock/raftlock/sdk/go/guard"
)

// store is an example of a resource that locks protect. Each write has a token, and a
// guard refuses writes whose token is too low.
type store struct {
	guard         *guard.Guard
	writes, stale atomic.Int64
}

// newStore starts a store that listens on a socket until the test ends.
func newStore(t testing.TB, socket string) *store {
	t.Helper()
	l, err := net.Listen("unix", socket)
	must(t, err)
	r := &store{guard: guard.InMemory()}
	var all sync.WaitGroup
	all.Go(func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			all.Go(func() {
				defer func() { _ = c.Close() }()
				r.answer(c)
			})
		}
	})
	t.Cleanup(func() {
		_ = l.Close()
		all.Wait() // clients are gone by then
	})
	return r
}

func (r *store) answer(c net.Conn) {
	var lock string
	var token uint64
	if _, err := fmt.Fscanln(c, &lock, &token); err != nil {
		return // the client was killed before it had sent everything
	}
	r.writes.Add(1)
	if err := r.guard.Check(lock, token); errors.Is(err, guard.ErrStale) {
		r.stale.Add(1)
		_, _ = fmt.Fprintln(c, "stale")
		return
	}
	_, _ = fmt.Fprintln(c, "written")
}

// write sends a write to the store, without checking the lock again. It is like a write
// that was on its way when the lock was lost. It reports whether the store refused it.
func write(socket, lock string, token uint64) (refused bool) {
	c, err := net.Dial("unix", socket)
	if err != nil {
		return false
	}
	defer func() { _ = c.Close() }()
	var said string
	if _, err := fmt.Fprintln(c, lock, token); err != nil {
		return false
	}
	_, err = fmt.Fscanln(c, &said)
	return err == nil && said == "stale"
}
