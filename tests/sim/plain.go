package sim

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strconv"
	"sync"
	"time"

	"github.com/raftlock/raftlock/agent/lease"
	"github.com/raftlock/raftlock/agent/local/plain"
	"github.com/raftlock/raftlock/fsm/command"
)

func number(n uint64) string { return strconv.FormatUint(n, 10) }

// plainHold is a lock granted to a plain request, as its caller sees it. The caller's
// agent computes its deadline.
type plainHold struct {
	c     *Cluster
	m     *Member
	via   *plain.Client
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
// uses the TTL in the answer, which a repeat of the acquire may have made
// longer. If the lock is not held, or is revoked, it changes nothing and returns false.
func (p *plainHold) extend(sent time.Duration, r *command.Result) bool {
	if r.GetCode() != command.Code_CODE_OK || len(r.Standings) != 1 ||
		r.Standings[0].State != command.Standing_STATE_HELD || r.Standings[0].Revoked {
		return false
	}
	p.mu.Lock()
	p.v = max(p.v, lease.HolderDeadline(sent, time.Duration(r.TtlNanos)))
	p.mu.Unlock()
	p.c.Checks.survey.add(p)
	return true
}

// giveUp ends the caller's use of the lock.
func (p *plainHold) giveUp() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.v = min(p.v, p.m.Host.Clock()())
}

// release releases the lock, and reports whether the outcome is known.
func (p *plainHold) release(ctx context.Context) bool {
	r, err := p.via.Propose(ctx, &command.Command{Kind: &command.Command_PlainRelease{PlainRelease: &command.PlainRelease{
		Owner: p.owner, Lock: p.lock, Token: p.token,
	}}})
	if err == nil && r.Code == command.Code_CODE_OK {
		p.c.Checks.released(p.lock, p.token)
	}
	return err == nil
}

// plainGrant names a plain hold that is not shared.
type plainGrant struct {
	owner, lock string
	token       uint64
}

// plainIDs is the number of request ids that one owner uses. It is small on purpose: so
// several callers use the same id, at different agents, and also after it was answered.
const plainIDs = 3

// plainly runs a caller without a session, like curl in a loop. It sends plain requests, mostly to the
// same agent, until the schedule halts.
func (s *Schedule) plainly(owner string, n int) {
	rng := s.c.W.Rand(fmt.Sprintf("plain/%s/%d", owner, n))
	members := s.c.all()
	m := one(rng, members)
	for s.stop.Err() == nil {
		if rng.IntN(3) == 0 {
			m = one(rng, members)
		}
		ask := &command.PlainAcquire{
			Owner: owner, Lock: s.lockName(rng), TtlNanos: uint64(scheduleTTLs[rng.IntN(3)]),
		}
		if rng.IntN(4) > 0 {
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
	ctx, cancel := context.WithTimeout(s.stop, time.Duration(20+rng.IntN(5000))*time.Millisecond)
	defer cancel()
	h := s.plainAcquire(ctx, m, ask, terms, rng.IntN(6) == 0)
	// Sometimes it does not release the lock, so that its lease must end it.
	if h == nil || !s.plainUse(ctx, h, time.Duration(ask.TtlNanos), rng) || rng.IntN(5) == 0 {
		return
	}
	// From here on nobody uses this hold, nor do other callers with the same request id.
	s.c.Checks.yield(h.token)
	h.release(ctx)
}

// plainAcquire asks m's agent for a lock. It waits if ask has a request id, unless it is a try. It returns
// nil if the lock is not granted.
func (s *Schedule) plainAcquire(ctx context.Context, m *Member, ask *command.PlainAcquire, terms *command.Terms, try bool) *plainHold {
	a := m.local()
	if a == nil || !m.Host.Up() {
		return nil
	}
	ask.Identity = "uid:1000@" + m.name
	s.c.Checks.calling(ask, 1)
	acquire := a.Plain().Try
	if !try {
		acquire = func(ctx context.Context, ask *command.PlainAcquire, terms *command.Terms) (plain.Reply, error) {
			return a.Plain().Acquire(ctx, ask, terms, 0)
		}
	}
	reply, err := acquire(ctx, ask, terms)
	s.c.Checks.calling(ask, -1)
	if err != nil {
		return nil
	}
	r := reply.Result
	switch {
	case r.Code == command.Code_CODE_OK, r.Code == command.Code_CODE_HELD:
	case r.Code == command.Code_CODE_UNKNOWN_KIND && terms != nil: // until all members know it
	case r.Code == command.Code_CODE_RATE_LIMITED && m.Agent() == nil:
	default:
		s.c.W.Fail("a plain acquire was answered %v: %s", r.Code, r.Detail)
	}
	if len(r.Standings) != 1 || r.Standings[0].State != command.Standing_STATE_HELD {
		return nil
	}
	h := &plainHold{c: s.c, m: m, via: a.Plain(), owner: ask.Owner, lock: ask.Lock, token: r.Standings[0].Token}
	if now := m.Host.Clock()(); h.extend(reply.Sent, r) && h.v-now < time.Duration(r.TtlNanos)/8 {
		s.c.W.Fail("plain %s was told at %v that it holds %s until %v", ask.Owner, now, ask.Lock, h.v)
	}
	if terms.GetMode() != command.Mode_MODE_SHARED && (s.c.cfg.Old == 0 || s.c.cfg.Old >= command.VersionSafeDefaults) {
		first, again := s.plainGrants.LoadOrStore(plainGrant{h.owner, h.lock, h.token}, ask.RequestId)
		if again && (first != ask.RequestId || first == "") {
			s.c.W.Fail("two acquires of plain %s, with the request ids %q and %q, hold %s with token %d", h.owner, first, ask.RequestId, h.lock, h.token)
		}
	}
	s.c.Checks.count("plain holds")
	s.c.Checks.granted(h)
	return h
}

// plainUse may renew a hold some times. It returns false if a renewal fails.
func (s *Schedule) plainUse(ctx context.Context, h *plainHold, ttl time.Duration, rng *rand.Rand) bool {
	for range rng.IntN(4) {
		sent := h.m.Host.Clock()()
		r, err := h.via.Propose(ctx, &command.Command{Kind: &command.Command_PlainRenew{PlainRenew: &command.PlainRenew{
			Owner: h.owner, Lock: h.lock, Token: h.token, TtlNanos: uint64(ttl),
		}}})
		if err != nil || !h.extend(sent, r.Result) {
			return false
		}
		if rng.IntN(4) == 0 { // renew as late as possible: the lease may be ending at the same time
			s.sleep(ttl + time.Duration(rng.Int64N(int64(ttl/32))))
		} else {
			s.pause(rng, ttl/2)
		}
	}
	return true
}
