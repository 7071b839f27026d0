package leader

import (
	"github.com/raftlock/raftlock/agent/cluster/query"
	"github.com/raftlock/raftlock/fsm/command"
	"github.com/raftlock/raftlock/link/linkpb"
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

// readForTenant is answerQuery for a tenant's link.
func (d *downlink) readForTenant(q *linkpb.Query) bool {
	g, l := d.guard, d.leader
	refusal := g.checkQuery(q)
	if refusal == nil && (q.GetGet() != nil && !q.Upkeep || q.GetList() != nil) {
		refusal = g.checkRate()
	}
	if refusal != nil {
		d.refuse(refusal, q.GetGet().GetLock())
		d.Send(queryFrame(&linkpb.QueryAnswer{Id: q.Id, Refusal: refusal.Code, Detail: refusal.Detail}))
		return true
	}
	switch {
	case q.GetTenant() != nil:
		d.Send(queryFrame(&linkpb.QueryAnswer{Id: q.Id, Ok: true, Tenant: l.TenantUse(g.tenant)}))
	case q.GetWatch() != nil:
		d.startRead(q, d.slotsFor(q), func() {
			if g.watchPace.await(d.ctx, 1) {
				d.Send(queryFrame(&linkpb.QueryAnswer{Id: q.Id, Ok: true, Changes: g.changes().Answer(d.ctx, q.GetWatch())}))
			}
		})
	case q.GetGet() != nil && !q.GetGet().People: // finding what a holder waits for can take as long as a list
		select {
		case g.gets <- struct{}{}:
		case <-d.ctx.Done():
			return false
		}
		d.reading.Go(func() {
			defer func() { <-g.gets }()
			a := query.Answer(l.ctx, l.replica, q)
			l.addTimes(a)
			d.Send(queryFrame(a))
		})
	default:
		d.startRead(q, g.lists, func() { d.list(q) })
	}
	return true
}

// startRead runs read in the background, or refuses the query if all slots are taken.
func (d *downlink) startRead(q *linkpb.Query, slots chan struct{}, read func()) {
	select {
	case slots <- struct{}{}:
		d.reading.Go(func() {
			defer func() { <-slots }()
			read()
		})
	default:
		d.Send(queryFrame(&linkpb.QueryAnswer{Id: q.Id, Refusal: command.Code_CODE_RATE_LIMITED,
			Detail: "tenant " + d.guard.tenant.Name + " has too many lists or watches under way; try again later"}))
	}
}

// list answers a list of locks, of sessions, or of a lock's holders and waiters, when it is the tenant's turn.
func (d *downlink) list(q *linkpb.Query) {
	g, l, stale := d.guard, d.leader, q.Stale
	// The leadership is confirmed first, so that the round trip does not count as work.
	if !stale {
		if err := l.leadership.Confirm(d.ctx); err != nil {
			d.Send(queryFrame(&linkpb.QueryAnswer{Id: q.Id, Detail: err.Error()}))
			return
		}
	}
	select {
	case g.listTurn <- struct{}{}:
		defer func() { <-g.listTurn }()
	case <-d.ctx.Done():
		return
	}
	start := l.clock()
	a := query.Answer(l.ctx, l.replica, &linkpb.Query{Id: q.Id, Stale: true, Query: q.Query})
	a.Stale = stale
	l.addTimes(a)
	d.Send(queryFrame(a))
	// Not d.ctx: a new link must not shorten the rest.
	sleep(l.ctx, listRest*(l.clock()-start))
	g.pace.await(l.ctx, 0) // so commands wait for the bytes of one list at most
}
