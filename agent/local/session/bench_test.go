package session

import (
	"fmt"
	"log/slog"
	"runtime"
	"testing"
	"time"

	"github.com/raftlock/raftlock/agent/link"
	"github.com/raftlock/raftlock/agent/link/linkpb"
	"github.com/raftlock/raftlock/agent/local/uplink"
	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/fsm/command"
	"github.com/raftlock/raftlock/tests/helpers/needs"
)

// crowded is a Host with one session that holds many locks. Its clock stands still, and
// the caller plays both the application and the leader.
type crowded struct {
	h       *Host
	link    *wire
	app     *streamOwner
	stream  *stream
	now     time.Duration
	lastSeq uint64
}

// newCrowded returns a Host with a session that holds n locks.
func newCrowded(t testing.TB, n int) *crowded {
	c := &crowded{link: &wire{}, now: 1000 * time.Second, lastSeq: 1}
	c.h = New(Config{
		Agent: "a", Incarnation: 7, Clock: func() time.Duration { return c.now },
		Log: slog.New(slog.DiscardHandler), Wake: func() {},
	})
	t.Cleanup(c.h.Close)
	c.h.LinkUp(&uplink.Link{Sender: c.link})
	a := &app{exited: make(chan struct{}), closed: make(chan struct{})}
	c.stream = newStream(a, a)
	at, err := c.h.attach(&api.SessionRequest{Request: &api.SessionRequest_Open{Open: &api.Open{
		Session: []byte("0123456789abcdef"), Secret: secret, Seq: 1, TtlNanos: uint64(usualTTL), ClockNanos: uint64(c.now), LongLists: true,
	}}}, c.stream, a)
	if err != nil {
		t.Fatal(err)
	}
	c.app = at
	c.answer(t, &command.Result{Attachment: 1, Incarnation: 7, TtlNanos: uint64(usualTTL)})
	for range n {
		c.acquire(t)
	}
	if got := c.h.Census().Holds; got != n {
		t.Fatalf("%d holds, want %d", got, n)
	}
	return c
}

// answer answers the only proposal that the Host has sent since the last call.
func (c *crowded) answer(t testing.TB, r *command.Result) {
	t.Helper()
	r.Code = command.Code_CODE_OK
	sent := c.link.sent
	c.link.sent = nil
	for _, f := range sent {
		if p := f.GetPropose(); p != nil {
			c.h.Receive([]*link.Down{{Frame: &linkpb.Down_Proposed{Proposed: &linkpb.Proposed{
				Id: p.Id, Outcome: linkpb.Proposed_OUTCOME_APPLIED, Result: r, Confirmed: true,
			}}}})
			c.stream.queue = nil
			return
		}
	}
	t.Fatalf("nothing was proposed; the application was told %v", c.stream.queue)
}

func (c *crowded) request(r *api.SessionRequest) { c.app.s.handleOpener(c.app.p, c.stream, r) }

// acquire takes one more lock, and returns the sequence of its hold.
func (c *crowded) acquire(t testing.TB) uint64 {
	t.Helper()
	c.lastSeq++
	seq, lock := c.lastSeq, fmt.Sprintf("service/shard/%09d", c.lastSeq)
	c.request(&api.SessionRequest{AckMark: seq - 1, Request: &api.SessionRequest_Acquire{Acquire: &api.Acquire{Seq: seq, Lock: lock}}})
	c.answer(t, held(seq, lock, seq))
	return seq
}

// release gives back the hold of an acquire.
func (c *crowded) release(t testing.TB, hold uint64) {
	c.lastSeq++
	c.request(&api.SessionRequest{AckMark: c.lastSeq - 1, Request: &api.SessionRequest_Release{Release: &api.Release{Seq: c.lastSeq, Hold: hold, Token: hold}}})
	c.answer(t, &command.Result{})
}

// renew lets a ninth of the TTL pass, and renews the session with one heartbeat.
func (c *crowded) renew(t testing.TB) {
	c.now += usualTTL / beatFraction
	c.request(&api.SessionRequest{Request: &api.SessionRequest_Beat{Beat: &api.Beat{ClockNanos: uint64(c.now)}}})
	c.h.Tick()
	was := c.app.s.lease.deadline
	for _, f := range c.link.sent {
		if f.GetBeat() == nil {
			t.Fatalf("a renewal needs more than a heartbeat: %v", f)
		}
		c.h.Receive([]*link.Down{{Frame: &linkpb.Down_Beat{Beat: &linkpb.BeatAnswer{Number: f.GetBeat().Number}}}})
	}
	c.link.sent, c.stream.queue = nil, nil
	if c.app.s.lease.deadline <= was {
		t.Fatal("not renewed")
	}
}

// BenchmarkLocks measures what a session costs its agent, with few and with many locks.
// renew is one heartbeat and its answer; with a TTL of 10 s there is one in 1.1 s.
func BenchmarkLocks(b *testing.B) {
	for _, n := range []int{1, 4096, 100_000} {
		var before, after runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&before)
		c := newCrowded(b, n)
		runtime.GC()
		runtime.ReadMemStats(&after)
		b.Run(fmt.Sprintf("renew/%d", n), func(b *testing.B) {
			for b.Loop() {
				c.renew(b)
			}
			b.ReportMetric(float64(after.HeapAlloc-before.HeapAlloc)/float64(n), "bytes/lock")
		})
		b.Run(fmt.Sprintf("acquire+release/%d", n), func(b *testing.B) {
			for b.Loop() {
				c.release(b, c.acquire(b))
			}
		})
	}
}

// A heartbeat, an acquire and a release cost an agent the same, however many locks the session
// holds. Of many tries the fastest one counts, so other programs on this host do not matter.
func TestManyLocksCostNoMore(t *testing.T) {
	needs.Slow(t)
	fastest := func(n int) time.Duration {
		c, best := newCrowded(t, n), time.Hour
		for range 200 {
			began := time.Now()
			c.renew(t)
			c.release(t, c.acquire(t))
			best = min(best, time.Since(began))
		}
		return best
	}
	if few, many := fastest(500), fastest(50_000); many > 10*few {
		t.Errorf("with 100 times as many locks it takes %v, not %v", many, few)
	}
}
