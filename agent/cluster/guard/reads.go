package guard

import (
	"github.com/raftlock/raftlock/agent/link"
	"github.com/raftlock/raftlock/agent/link/linkpb"
	"github.com/raftlock/raftlock/fsm/command"
	"github.com/raftlock/raftlock/internal/sleep"
)

// Limits of a tenant's reads. Those of a link would not do, because a tenant has hundreds of links.
const (
	// getsMax limits the reads of single locks in flight. One answer can have thousands of holders.
	getsMax = 32
	// listsMax limits the lists that wait for their turn. One runs at a time.
	listsMax = 256
	// After a list, the next one waits listRest times as long as that took. A pattern can make a list
	// take seconds.
	listRest = 9
)

// Each link may have watchesMax long polls in flight, and peeksMax questions for the newest position.
const (
	watchesMax = 16
	peeksMax   = 256
)

// prefixesPerUnit is how many prefixes of a watch cost a unit of its pace. Each is compared with a page of changes,
// while no entry can be applied, and the answer may be too small to pay for that.
const prefixesPerUnit = 4

// read starts to answer a read. It returns false if the link has ended.
func (s *Sidecar) read(q *linkpb.Query) bool {
	refusal := s.checkQuery(q)
	if refusal == nil && (q.GetGet() != nil && !q.Upkeep || q.GetList() != nil) {
		refusal = s.checkRate()
	}
	if refusal != nil {
		s.refuse(refusal, q.GetGet().GetLock())
		s.answer(&linkpb.QueryAnswer{Id: q.Id, Refusal: refusal.Code, Detail: refusal.Detail})
		return true
	}
	switch {
	case q.GetTenant() != nil:
		use, next := s.guard.Use(s.tenant), s.nextToken()
		use.TokenInFileUnknown = next != "" && s.login.TenantLacks(next)
		s.answer(&linkpb.QueryAnswer{Id: q.Id, Ok: true, Tenant: use})
	case q.GetWatch() != nil:
		slots := s.watches
		if q.GetWatch().After == nil && q.GetWatch().UpTo == nil {
			slots = s.peeks
		}
		s.startRead(q, slots, func() {
			if s.watchPace.await(s.ctx, 1+len(q.GetWatch().Prefixes)/prefixesPerUnit) {
				s.answer(&linkpb.QueryAnswer{Id: q.Id, Ok: true, Changes: s.changes().Answer(s.ctx, q.GetWatch())})
			}
		})
	case q.GetGet() != nil && !q.GetGet().People: // finding what a holder waits for can take as long as a list
		select {
		case s.gets <- struct{}{}:
		case <-s.ctx.Done():
			return false
		}
		s.reading.Go(func() {
			defer func() { <-s.gets }()
			s.answer(s.guard.cfg.Read(q))
		})
	default:
		s.startRead(q, s.lists, func() { s.list(q) })
	}
	return true
}

// startRead runs read in the background, or refuses the query if all slots are taken.
func (s *Sidecar) startRead(q *linkpb.Query, slots chan struct{}, read func()) {
	select {
	case slots <- struct{}{}:
		s.reading.Go(func() {
			defer func() { <-slots }()
			read()
		})
	default:
		s.answer(&linkpb.QueryAnswer{Id: q.Id, Refusal: command.Code_CODE_RATE_LIMITED,
			Detail: "tenant " + s.tenant.Name + " has too many lists or watches under way; try again later"})
	}
}

// list answers a list of locks, of sessions, or of a lock's holders and waiters, when it is the tenant's turn.
func (s *Sidecar) list(q *linkpb.Query) {
	cfg := &s.guard.cfg
	// The leadership is confirmed first, so that the round trip does not count as work.
	if !q.Stale {
		if err := cfg.Leadership.Confirm(s.ctx); err != nil {
			s.answer(&linkpb.QueryAnswer{Id: q.Id, Detail: err.Error()})
			return
		}
	}
	select {
	case s.listTurn <- struct{}{}:
		defer func() { <-s.listTurn }()
	case <-s.ctx.Done():
		return
	}
	start := cfg.Clock()
	s.answer(cfg.ReadConfirmed(q))
	// Not s.ctx: a new link must not shorten the rest.
	sleep.For(s.guard.ctx, listRest*(cfg.Clock()-start))
	s.pace.await(s.guard.ctx, 0) // so commands wait for the bytes of one list at most
}

func (s *Sidecar) answer(a *linkpb.QueryAnswer) {
	s.link.Send(&link.Down{Frame: &linkpb.Down_Query{Query: a}})
}
