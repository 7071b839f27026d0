package service

import (
	"context"
	"time"

	"github.com/raftlock/raftlock/agent/link/linkpb"
	"github.com/raftlock/raftlock/agent/local/audit"
	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/fsm/command"
)

// Limiter limits the requests that each identity makes to this agent. Its methods are
// called from any goroutine and must be quick. If ok is false, the request is
// refused, and later says how long to wait before the next try. command and pid are those of the
// calling process, or zero if unknown.
type Limiter interface {
	// Enter counts a request: a read, or an acquire for as long as it waits. If reached is "",
	// leave must be called when the request has ended. Otherwise it describes the limit that refuses the request.
	Enter(identity, command string, pid int32) (leave func(), later time.Duration, reached string)
	// Admit counts a request against the rate only.
	Admit(identity, command string, pid int32) (later time.Duration, ok bool)
	// Renew counts a renewal. Renewals must have their own limit, so that other requests cannot
	// starve them.
	Renew(identity, command string, pid int32) (later time.Duration, ok bool)
	// Limits describes the limit on the rate, for the error of a refused request.
	Limits() string
}

// Memory limits the bytes that the agent keeps for the requests of each identity. The context is
// that of a request. Its methods are called from any goroutine and must be quick.
type Memory interface {
	// Full returns an error if the identity has reached its limit.
	Full(context.Context) error
	// Count charges n bytes, or releases them if n is negative. Exceeding the limit may close a
	// connection.
	Count(ctx context.Context, n int)
}

// entryBytes is the memory overhead of a lock, holder, waiter or metadata pair in an answer, beyond
// its texts.
const entryBytes = 224

// pageBytes estimates the memory of an answer that is made from a page of locks. proto.Size would add a tenth to
// the CPU time of a list.
func pageBytes(page *linkpb.QueryAnswer) (n int) {
	who := func(h *command.Holder) int { return entryBytes + len(h.GetOwner()) + len(h.GetAgent()) }
	for _, l := range page.Locks {
		n += entryBytes + len(l.Lock) + who(l.Holder) + len(l.Identity) + len(l.Command)
		for _, h := range l.HeldBy {
			n += who(h.Holder) + len(h.Identity) + len(h.Command) + len(h.WaitsFor) + len(h.WaitsForOwner)
		}
		for _, w := range l.Queue {
			n += who(w.Waiter) + len(w.Identity) + len(w.Command)
		}
		for _, p := range l.Metadata {
			n += entryBytes + len(p.Key) + len(p.Value)
		}
	}
	return n
}

func (s *API) countMemory(ctx context.Context, n int) {
	if s.cfg.Memory != nil {
		s.cfg.Memory.Count(ctx, n)
	}
}

// admitMemory refuses a request if its user has reached the limit on memory.
func (s *API) admitMemory(ctx context.Context) error {
	if s.cfg.Memory == nil {
		return nil
	}
	if err := s.cfg.Memory.Full(ctx); err != nil {
		return refused(api.Reason_REASON_RATE_LIMITED, err.Error())
	}
	return nil
}

// identity returns the name of the calling user, or an error if the user is unknown.
func (s *API) identity(ctx context.Context) (string, error) {
	if s.cfg.Identity != nil {
		if identity, ok := s.cfg.Identity(ctx); ok {
			return identity, nil
		}
	}
	return "", s.refusal(errNoPeer, changes)
}

// callingProcess returns what is known of the process that sent a request.
func (s *API) callingProcess(ctx context.Context) audit.Caller {
	if s.cfg.Caller == nil {
		return audit.Caller{}
	}
	return s.cfg.Caller(ctx)
}

// enter waits for a request's turn, and then counts or refuses it. leave must be called when the request has
// ended.
func (s *API) enter(ctx context.Context, d demand, e effect) (leave func(), err error) {
	leave, _, err = s.enterWait(ctx, d, e)
	return leave, err
}

// enterWait is like enter, for a request that calls lasts if it begins to wait for other clients.
func (s *API) enterWait(ctx context.Context, d demand, e effect) (leave, lasts func(), err error) {
	if err := s.admitMemory(ctx); err != nil {
		return nil, nil, err
	}
	if s.cfg.Limiter == nil {
		return func() {}, func() {}, nil
	}
	identity, err := s.identity(ctx)
	if err != nil {
		return nil, nil, err
	}
	leaveGate, lasts, err := s.pass(ctx, s.gatesOf(identity).requests, d)
	if err != nil {
		return nil, nil, asTimeout(ctx, s.refusal(err, e))
	}
	var counted []func()
	leave = func() {
		for _, uncount := range counted {
			uncount()
		}
		leaveGate() // last, so that the Limiter has room for the request that passes next
	}
	from := s.callingProcess(ctx)
	for range d.places {
		uncount, later, reached := s.cfg.Limiter.Enter(identity, from.Command, from.PID)
		if reached != "" {
			leave()
			return nil, nil, limited("requests of "+identity, reached, later)
		}
		counted = append(counted, uncount)
	}
	if err := s.admitMemory(ctx); err != nil { // check again: earlier requests may have left unread answers
		leave()
		return nil, nil, err
	}
	return leave, lasts, nil
}

// enterRecount is like enter, for n reads that correct a quota. They count only against the rate.
func (s *API) enterRecount(ctx context.Context, n int) (leave func(), ok bool) {
	if s.cfg.Limiter == nil {
		return func() {}, true
	}
	identity, err := s.identity(ctx)
	if err != nil || s.admitMemory(ctx) != nil {
		return nil, false
	}
	from := s.callingProcess(ctx)
	for range requestsFor(n) {
		if _, ok := s.cfg.Limiter.Admit(identity, from.Command, from.PID); !ok {
			return nil, false
		}
	}
	leave, _, err = s.pass(ctx, s.gatesOf(identity).recounts, demand{places: n})
	return leave, err == nil
}

func (s *API) admitRenewal(ctx context.Context, identity string) error {
	if s.cfg.Limiter == nil {
		return nil
	}
	from := s.callingProcess(ctx)
	if later, ok := s.cfg.Limiter.Renew(identity, from.Command, from.PID); !ok {
		return limited("renewals of "+identity, s.cfg.Limiter.Limits(), later)
	}
	return nil
}
