package sim

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strconv"
	"sync"
	"time"

	"github.com/raftlock/raftlock/fsm/command"
	"github.com/raftlock/raftlock/lease"
)

func number(n uint64) string { return strconv.FormatUint(n, 10) }

// plainHold is a lock granted to a plain request, as its caller sees it. The caller's
// agent computes its deadline.
type plainHold struct {
	c     *Cluster
	m     *Member
	owner string
	lock  string
	token uint64

	mu sync.Mutex // guards v
	v  time.Duration
}

func (p *plainHold) grant() (holder, lock string, token uint64) {
	return "plain " + p.owner, p.lock, p.token
}

// Valid reports whether the deadline has not passed yet, on the host's clock.
func (p *plainHold) Valid() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.m.Host.Clock()() < p.v
}

func (p *plainHold) Until() time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.m.Host.True(p.v)
}

// extend moves the deadline forward after an answer, as an agent does for its caller. It
// uses the TTL in the answer, which another caller with the same owner name may have made
// longer. If the lock is not held, or is revoked, it changes nothing and returns false.
func (p *plainHold) extend(sent time.Duration, r *command.Result) bool {
	if r.GetCode() != command.Code_CODE_OK || len(r.Standings) != 1 ||
		r.Standings[0].State != command.Standing_STATE_HELD || r.Standings[0].Revoked {
		return false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.v = max(p.v, lease.HolderDeadline(sent, time.Duration(r.TtlNanos)))
	return true
}

// plainIDs is the number of request ids that one owner uses. It is small on purpose: so
// several callers use the same id, at different agents, and also after it was answered.
const plainIDs = 3

// plainly runs a caller without a session, like curl in a loop. It sends plain requests, mostly to the
// same agent, until the schedule halts.
func (s *Schedule) plainly(owner string, n int) {
	rng := s.c.W.Rand(fmt.Sprintf("plain/%s/%d", owner, n))
	members := s.c.Members()
	m := one(rng, members)
	for s.stop.Err() == nil {
		if rng.IntN(3) == 0 {
			m = one(rng, members)
		}
		ask := &command.PlainAcquire{
			Owner: owner, Lock: s.lockName(rng), TtlNanos: uint64(scheduleTTLs[rng.IntN(3)]), Identity: "uid:1000",
		}
		if rng.IntN(3) > 0 {
			ask.RequestId = fmt.Sprintf("%s-%d", owner, rng.IntN(plainIDs))
		}
		var terms *command.Terms
		if rng.IntN(6) == 0 {
			ask.Lock, terms = mixedLock, plainTerms(owner)
		}
		s.plainTurn(m, ask, terms, rng)
		s.rest(rng, 700*time.Millisecond)
	}
}

// plainTurn acquires one lock, may renew it some times, and mostly releases it. terms is nil
// for an ordinary lock.
func (s *Schedule) plainTurn(m *Member, ask *command.PlainAcquire, terms *command.Terms, rng *rand.Rand) {
	a := m.Agent()
	if a == nil || !m.Host.Up() {
		return
	}
	ctx, cancel := context.WithTimeout(s.stop, time.Duration(20+rng.IntN(5000))*time.Millisecond)
	defer cancel()
	clock, ttl := m.Host.Clock(), time.Duration(ask.TtlNanos)
	s.c.Checks.calling(ask, 1)
	reply, err := a.Plain().Acquire(ctx, ask, terms, 0)
	s.c.Checks.calling(ask, -1)
	r := reply.Result
	unknown := terms != nil && r.GetCode() == command.Code_CODE_UNKNOWN_KIND // until all members know it
	if err == nil && r.Code != command.Code_CODE_OK && r.Code != command.Code_CODE_HELD && !unknown {
		s.c.W.Fail("a plain acquire was answered %v: %s", r.Code, r.Detail)
	}
	if err != nil || len(r.Standings) != 1 || r.Standings[0].State != command.Standing_STATE_HELD {
		return
	}
	h := &plainHold{c: s.c, m: m, owner: ask.Owner, lock: ask.Lock, token: r.Standings[0].Token}
	h.extend(reply.Sent, r)
	if !r.Standings[0].Revoked && h.v-clock() < time.Duration(r.TtlNanos)/8 {
		s.c.W.Fail("plain %s was told at %v that it holds %s until %v", ask.Owner, clock(), ask.Lock, h.v)
	}
	s.c.Checks.count("plain holds")
	s.c.Checks.granted(h)
	for range rng.IntN(4) {
		sent := clock()
		r, err := a.Plain().Propose(ctx, &command.Command{Kind: &command.Command_PlainRenew{PlainRenew: &command.PlainRenew{
			Owner: h.owner, Lock: h.lock, Token: h.token, TtlNanos: ask.TtlNanos,
		}}})
		if err != nil || !h.extend(sent, r.Result) {
			return
		}
		if rng.IntN(4) == 0 { // renew as late as possible: the lease may be ending at the same time
			s.sleep(ttl + time.Duration(rng.Int64N(int64(ttl/32))))
		} else {
			s.pause(rng, ttl/2)
		}
	}
	if rng.IntN(5) == 0 {
		return // do not release it, so that its lease must end it
	}
	// From here on nobody uses this hold, nor do other callers with the same owner name.
	s.c.Checks.yield(h.token)
	released, err := a.Plain().Propose(ctx, &command.Command{Kind: &command.Command_PlainRelease{PlainRelease: &command.PlainRelease{
		Owner: h.owner, Lock: h.lock, Token: h.token,
	}}})
	if err == nil && released.Code == command.Code_CODE_OK {
		s.c.Checks.released(h.lock, h.token)
	}
}
