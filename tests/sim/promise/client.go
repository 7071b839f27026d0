//go:build stepwise

package promise

import (
	"bytes"
	"time"

	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/fsm"
	raftlock "github.com/raftlock/raftlock/sdk/go"
)

// client is an application with a session. It has at most one handle for each lock, which is an index
// into names.
type client interface {
	session() fsm.ID
	connect(*stream)
	flush(*stream)
	disconnected()
	wake() // its timers fire
	opened() bool
	ended() bool

	acquire(lock int)
	waiting(lock int) bool
	unlock(lock int) // or stop waiting

	deadline() time.Duration // the session's, on the client's clock
	hold(lock int) hold
}

// hold is a lock as its application sees it. The token is 0 unless it is held.
type hold struct {
	seq, token uint64
	shared     bool
	deadline   time.Duration // on the application's clock
}

// sdkClient is an application of the Go SDK.
type sdkClient struct {
	sdk     raftlock.Stepwise
	handles [len(names)]*raftlock.Lock
	w       *world
}

var (
	sdkRandom = bytes.Repeat([]byte{1}, 16+32)
	sdkID     = fsm.ID(sdkRandom)
	sdkSecret = sdkRandom[16:]
)

func newSDKClient(w *world) client {
	return &sdkClient{sdk: raftlock.NewStepwise(w.clientClock, w.scenario.ttl, sdkRandom), w: w}
}

func (*sdkClient) session() fsm.ID           { return sdkID }
func (c *sdkClient) connect(s *stream)       { c.sdk.Attach(s) }
func (c *sdkClient) flush(s *stream)         { c.sdk.Flush(s) }
func (c *sdkClient) disconnected()           { c.sdk.StreamClosed() }
func (c *sdkClient) wake()                   { c.sdk.CheckDeadlines() }
func (c *sdkClient) opened() bool            { return c.sdk.Opened() }
func (c *sdkClient) ended() bool             { return c.sdk.Ended() }
func (c *sdkClient) deadline() time.Duration { return c.sdk.Deadline() }

func (c *sdkClient) acquire(lock int) {
	var opts []raftlock.LockOption
	if terms := c.w.scenario.termsOf(lock); terms.GetLeastNanos() > 0 {
		opts = append(opts, raftlock.WithHoldAtLeast(time.Duration(terms.LeastNanos)))
	} else if terms != nil {
		opts = append(opts, func(a *api.Acquire) { a.Terms = &api.Terms{Mode: api.Mode_MODE_SHARED} })
	}
	c.handles[lock] = c.sdk.Lock(names[lock], opts...)
}

func (c *sdkClient) waiting(lock int) bool {
	return c.handles[lock] != nil && c.sdk.Waiting(c.handles[lock])
}

func (c *sdkClient) unlock(lock int) {
	if c.waiting(lock) {
		c.sdk.GiveUp(c.handles[lock])
	} else {
		c.handles[lock].StartUnlock()
	}
	c.handles[lock] = nil
}

func (c *sdkClient) hold(lock int) (h hold) {
	if l := c.handles[lock]; l != nil {
		h.seq, h.token, h.deadline = c.sdk.Hold(l)
		h.shared = l.Shared()
	}
	return h
}

func (c *sdkClient) convert() {
	mode := api.Mode_MODE_SHARED
	if c.hold(0).shared {
		mode = api.Mode_MODE_EXCLUSIVE
	}
	c.sdk.Convert(c.handles[0], mode)
}

// sdk returns the application if it can call the Go SDK, and otherwise nil.
func (w *world) sdk() *sdkClient {
	if c, ok := w.app.(*sdkClient); ok && w.usable() {
		return c
	}
	return nil
}

func (w *world) usable() bool { return w.app != nil && w.app.opened() && !w.app.ended() }

func (w *world) holds(lock int) bool { return w.usable() && w.app.hold(lock).token != 0 }
