package sim

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	raftlock "github.com/raftlock/raftlock/sdk/go"
)

// commandBytes is about the size of an acquire or a release in the log.
const commandBytes = 50

// SetCapacity lets the member's replica apply only about so many commands a second, as if it were short of
// CPU time. Larger commands cost more. 0 ends it.
func (m *Member) SetCapacity(commands int) {
	m.c.W.Logf("%s: capacity %d commands/s", m.Host.Name, commands)
	m.capacity.Store(int64(commands))
}

// applyTime returns how long the member's replica takes to apply an entry.
func (m *Member) applyTime(bytes int) time.Duration {
	took := time.Duration(m.applyDelay.Load())
	if capacity := m.capacity.Load(); capacity > 0 {
		took += time.Duration(bytes) * time.Second / time.Duration(capacity*commandBytes)
	}
	return took
}

// Offer calls f at a fixed rate until ctx ends, and does not wait for one call before it begins the next. It
// returns when all have returned.
func Offer(ctx context.Context, perSecond int, f func(n int)) {
	const step = 10 * time.Millisecond
	var calls sync.WaitGroup
	defer calls.Wait()
	for n, steps := 0, 1; ctx.Err() == nil; steps++ {
		for ; n < steps*perSecond/int(time.Second/step); n++ {
			this := n
			calls.Go(func() { f(this) })
		}
		time.Sleep(step)
	}
}

// overloadApp is the beginning of the name of an application that the fault "overload" starts.
const overloadApp = "load"

// overloads reports whether b is such an application, which can have hundreds of answers on their way.
func overloads(b believer) bool {
	o, ok := b.(owner)
	return ok && strings.HasPrefix(o.app.Name, overloadApp)
}

// overload slows the leader down, while an application asks for many times more locks than it can grant. Most of
// its callers give up soon, some want the same lock, and some a minimum time.
func (x *strike) overload() {
	const perSecond, capacity, names = 600, 200, 97
	if x.s.c.cfg.QueueMax != 0 {
		return // a queue of one or two takes longer for hundreds of cancels than the checkers allow
	}
	s, leader := x.s, x.leader()
	a := s.c.StartApp(x.member(), fmt.Sprint(overloadApp, x.n))
	leader.SetCapacity(capacity)
	x.lasting(func() {
		leader.SetCapacity(0)
		s.aftermath(3 * time.Second)
	})
	s.workers.Go(func() {
		ctx, cancel := context.WithTimeout(s.peace, min(x.length, time.Second))
		defer cancel()
		if a.Open(ctx, scheduleTTLMax) != nil {
			a.Kill()
			return
		}
		Offer(ctx, perSecond, func(n int) {
			patience, opts := 400*time.Millisecond, []raftlock.LockOption(nil)
			if n%50 == 0 {
				patience = x.length
			}
			if n%7 == 0 {
				opts = append(opts, raftlock.WithHoldAtLeast(time.Second))
			}
			call, cancel := context.WithTimeout(s.peace, patience)
			defer cancel()
			h, err := a.Lock(call, fmt.Sprint("load/", n%names), opts...)
			if errors.Is(err, raftlock.ErrQueueFull) || errors.Is(err, raftlock.ErrLimit) {
				s.c.W.Fail("a call that may wait was refused: %v", err)
			}
			if err == nil {
				s.giveUp(h)
			}
		})
		s.close(a)
		a.Kill()
	})
}
