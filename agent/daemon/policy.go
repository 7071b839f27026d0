package daemon

import (
	"context"
	"time"

	"github.com/raftlock/raftlock/agent/daemon/options"
	"github.com/raftlock/raftlock/agent/daemon/policyfile"
	"github.com/raftlock/raftlock/agent/local/policy"
	"github.com/raftlock/raftlock/agent/local/session"
	"github.com/raftlock/raftlock/uds"
)

// rules applies this host's policy to the callers that the kernel identifies. sessionRules and requestRules
// give it the forms that the agent needs.
type rules struct {
	*policyfile.File
	host    string // for the texts of refusals
	denials *denials
	clock   func() time.Duration // reads the host's CLOCK_BOOTTIME
	// forgetGone is service.API.ForgetGone.
	forgetGone func(ctx context.Context, lock string) bool
	// refusedChanges has capacity 1. See followKept.
	refusedChanges chan refusedChange
}

func openRules(o options.Options, clock func() time.Duration) (*rules, error) {
	file, err := policyfile.Open(o.PolicyFile, o.Log)
	if err != nil {
		return nil, err
	}
	return &rules{File: file, host: o.Name, denials: newDenials(o.Log), clock: clock, refusedChanges: make(chan refusedChange, 1)}, nil
}

// Decide implements service.Policy.
func (r *rules) Decide(c policy.Caller, v policy.Verb, lock string) policy.Decision {
	return r.Current().Decide(c, v, lock)
}

// refusal returns why a caller may not do something with a lock, or "".
func (r *rules) refusal(c policy.Caller, v policy.Verb, lock string) string {
	d := r.Decide(c, v, lock)
	if d.Allowed {
		return ""
	}
	return d.String() + "; ask the administrator of " + r.host
}

// sessionRules implements session.Policy.
type sessionRules struct{ *rules }

func (r sessionRules) MayNotTake(p session.Peer, lock string) string {
	peer := p.(*process).peer
	why := r.refusal(callerOf(peer), policy.Take, lock)
	if why != "" {
		r.denials.record(peer, r.Decide(callerOf(peer), policy.Take, lock))
	}
	return why
}

func (r sessionRules) Open(p session.Peer, sessions int) policy.Over {
	caller := callerOf(p.(*process).peer)
	if over := r.request(caller, ""); over.Text != "" {
		return over
	}
	return r.Counts.Open(caller, sessions)
}

func (r sessionRules) Take(p session.Peer, ask policy.Ask) (*policy.Claim, policy.Over) {
	caller := callerOf(p.(*process).peer)
	if over := r.request(caller, ask.Lock); over.Text != "" {
		return nil, over
	}
	return r.Counts.Take(caller, ask, r.clock())
}

func (r sessionRules) Recount(p session.Peer, ask policy.Ask) func(context.Context) (*policy.Claim, policy.Over) {
	peer := p.(*process).peer
	if len(r.Counts.Plain(callerOf(peer), ask.Lock, 1)) == 0 && len(r.Counts.Minimums(callerOf(peer), ask.Lock, 1)) == 0 {
		return nil
	}
	return func(ctx context.Context) (*policy.Claim, policy.Over) {
		r.forgetGone(context.WithValue(ctx, onBehalfOf{}, peer), ask.Lock)
		return r.Counts.Take(callerOf(peer), ask, r.clock())
	}
}

func (r sessionRules) SetMinimum(p session.Peer, m policy.Minimum, length time.Duration) policy.Over {
	peer := p.(*process).peer
	over := r.Counts.SetMinimum(callerOf(peer), m, length, r.clock())
	if over.Text != "" {
		select {
		case r.refusedChanges <- refusedChange{peer, m.Lock}:
		default: // the next refusal asks again
		}
	}
	return over
}

func (r sessionRules) Retake(p session.Peer, lock string) *policy.Claim {
	return r.Counts.Retake(callerOf(p.(*process).peer), lock)
}

// requestRules implements service.Policy.
type requestRules struct{ *rules }

func (r requestRules) MayNot(ctx context.Context, v policy.Verb, lock string) string {
	return r.refusal(callerIn(ctx), v, lock)
}

func (r requestRules) LogDenial(ctx context.Context, v policy.Verb, lock string) {
	peer, _ := peerIn(ctx)
	r.denials.record(peer, r.Decide(callerIn(ctx), v, lock))
}

func (r requestRules) Request(ctx context.Context, lock string) policy.Over {
	return r.request(callerIn(ctx), lock)
}

func (r requestRules) Take(ctx context.Context, ask policy.Ask) (*policy.Claim, policy.Over) {
	return r.Counts.Take(callerIn(ctx), ask, r.clock())
}

func (r requestRules) Keep(ctx context.Context, claim *policy.Claim, h policy.PlainHold) {
	r.Counts.Keep(claim, callerIn(ctx), h, r.clock())
}

func (r requestRules) Release(lock, owner string, token uint64) {
	r.Counts.Release(lock, owner, token)
}

func (r requestRules) Plain(ctx context.Context, lock string, limit int) []policy.PlainHold {
	return r.Counts.Plain(callerIn(ctx), lock, limit)
}

func (r requestRules) Gone(h policy.PlainHold) { r.Counts.Gone(h) }

func (r requestRules) Minimums(ctx context.Context, lock string, limit int) []policy.Minimum {
	return r.Counts.Minimums(callerIn(ctx), lock, limit)
}

func (r requestRules) EndMinimum(m policy.Minimum) { r.Counts.EndMinimum(m) }

// request charges a request to the caller's requests-per-second quotas.
func (r *rules) request(c policy.Caller, lock string) policy.Over {
	return r.Counts.Request(c, lock, time.Now())
}

// callerIn returns the caller of a request.
func callerIn(ctx context.Context) policy.Caller {
	if p, ok := peerIn(ctx); ok {
		return callerOf(p)
	}
	return policy.Caller{TCP: true}
}

func callerOf(p *uds.Peer) policy.Caller {
	return policy.Caller{UID: p.UID, Groups: p.Groups, Unidentified: p.Unidentified, Unit: p.Place.Unit, Pod: p.Place.Pod, Unplaced: !p.Place.Known}
}
