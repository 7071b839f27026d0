//go:build linux

package cli

import (
	"sync/atomic"
	"testing"
	"time"

	raftlock "github.com/raftlock/raftlock/sdk/go"
	"github.com/raftlock/raftlock/tests/helpers/fakeagent"
)

// The caller is in a time namespace, or behind a forwarded socket.
func TestWaitWithAnotherClock(t *testing.T) {
	for _, offset := range []time.Duration{-24 * time.Hour, 24 * time.Hour} {
		a, socket := startAgent(t)
		var waited atomic.Int64
		c, err := raftlock.NewClient(raftlock.WithSocket(socket), raftlock.WithClock(func() time.Duration {
			return fakeagent.Clock() + offset + time.Duration(waited.Load())
		}))
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		acquire := func(lock string, wait time.Duration) {
			req := raftlock.PlainAcquire{Lock: lock, RequestID: "r", TTL: time.Hour, Wait: wait}
			l, err := acquireOrWait(patient(t), c, req, new(atomic.Bool))
			if err != nil || !l.Valid() {
				t.Errorf("%s, with a clock that differs by %v: valid %v, %v", lock, offset, l.Valid(), err)
			}
		}
		acquire("free", time.Millisecond)

		a.OtherTakes("held")
		done := make(chan struct{})
		go func() {
			defer close(done)
			acquire("held", time.Minute)
		}()
		await(t, a, "wait held")
		waited.Store(int64(2 * time.Hour)) // longer than the TTL
		a.OtherLeaves("held")
		<-done
		await(t, a, "renew held 3") // unlike a second wait, that works when the wait's time is up
	}
}
