package sim

import (
	"context"
	"time"

	"github.com/raftlock/raftlock/agent/link/linkpb"
	"github.com/raftlock/raftlock/fsm"
	"github.com/raftlock/raftlock/fsm/command"
)

// Get reads a lock through m's agent, and shows the answer to the checkers.
func (c *Cluster) Get(ctx context.Context, m *Member, lock string) error {
	a := m.Agent()
	if a == nil || !m.Host.Up() {
		return ErrConnectionRefused
	}
	began, believed, leader := c.W.Now(), c.Checks.believed(lock), c.Leader()
	q := &linkpb.Query{Query: &linkpb.Query_Get{Get: &linkpb.GetLock{Lock: lock}}}
	answer, err := a.Plain().Query(ctx, q)
	if err != nil {
		return err
	}
	r := read{lock: lock, began: began, index: answer.Index}
	for _, l := range answer.Locks {
		r.token = l.GetHolder().GetToken()
		// The lease that is left is measured on the leader's clock. So it can be used
		// only if the leader has not changed during the read. If several share the lock, it
		// is the lease of one of them.
		if l.GetHolder().GetMode() == command.Mode_MODE_EXCLUSIVE && leader != nil && leader == c.Leader() && l.LeaseLeftNanos != nil {
			r.session, r.believed = fsm.ID(l.Holder.Session), believed[r.token]
			if *l.LeaseLeftNanos == 0 {
				r.passed, r.over = c.passedDeadline(r.session)
			}
			r.until = leader.Host.True(leader.Host.Clock()() + time.Duration(*l.LeaseLeftNanos))
		}
	}
	c.Checks.tell(r)
	c.Checks.count("reads")
	return nil
}

// passedDeadline returns a session's leader deadline on the leader's clock, and whether it has passed.
func (c *Cluster) passedDeadline(id fsm.ID) (time.Duration, bool) {
	m, l := c.leadership()
	if l == nil {
		return 0, false
	}
	d, known := l.Deadline(id)
	return d, known && d <= m.Host.Clock()()
}

// read reads random locks through random agents, until the schedule halts.
func (s *Schedule) read(n int) {
	rng := s.c.W.Rand("reader/" + number(uint64(n)))
	members := s.c.Members()
	for s.stop.Err() == nil {
		const patience = 3 * time.Second
		ctx, cancel := context.WithTimeout(s.stop, patience)
		m := members[rng.IntN(len(members))]
		lock := s.lockName(rng)
		switch rng.IntN(9) {
		case 0, 1, 2:
			lock = keptLock
		case 3:
			lock = mixedLock
		}
		err := s.c.Get(ctx, m, lock)
		if err != nil && s.stop.Err() == nil && ctx.Err() != nil && s.c.Checks.calmFor() > patience {
			s.c.W.Fail("a read by %s was not answered though nothing was wrong: %v", m.Host.Name, err)
		}
		cancel()
		s.rest(rng, 400*time.Millisecond)
	}
}
