package lockmodel

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/raftlock/raftlock/fsm"
)

// Compare returns an error if a state that has applied the same entries differs from the model.
func (m *Model) Compare(s *fsm.State) error {
	got := []any{s.Token(), s.Term(), s.ClusterID(), s.Version(), s.Voters()}
	if want := []any{m.token, m.term, m.cluster, m.version, m.voters}; !slices.Equal(got, want) {
		return fmt.Errorf("token, term, cluster, version and voters are %v, want %v", got, want)
	}
	return cmp.Or(m.compareSessions(s), m.compareLocks(s), m.compareTicks(s))
}

func (m *Model) compareSessions(s *fsm.State) (err error) {
	n := 0
	s.Sessions(func(i fsm.SessionInfo) bool {
		n++
		x := m.sessions[i.ID]
		if x == nil || x.att != i.Attachment || x.inc != i.Incarnation || x.agent != i.Agent || x.ttl != i.TTLNanos || x.program != i.Program ||
			x.mark != i.Mark || i.Answers != len(x.done) || i.Owner != x.owner || i.Lock != x.lock || !slices.Equal(i.Processes, x.processes) {
			err = fmt.Errorf("session %+v, want %+v", i, x)
		}
		return err == nil
	})
	if err == nil && n != len(m.sessions) {
		return fmt.Errorf("%d sessions, want %d", n, len(m.sessions))
	}
	return err
}

func (m *Model) compareLocks(s *fsm.State) error {
	page, _ := s.View().List(fsm.Filter{})
	if len(page) != len(m.locks) {
		return fmt.Errorf("%d locks, want %d", len(page), len(m.locks))
	}
	for _, l := range page {
		if want := len(m.holdersOf(l.Lock)); l.Holders != uint64(want) {
			return fmt.Errorf("lock %+v, want %d holders", l, want)
		}
	}
	got, want := 0, 0
	s.Revoked(func(fsm.HoldInfo) bool { got++; return true })
	for c := range m.claims() {
		if c.revoked {
			want++
		}
	}
	if got != want {
		return fmt.Errorf("%d revoked holds, want %d", got, want)
	}
	return nil
}

// compareTicks compares what the ticks say about leases and minimum times.
func (m *Model) compareTicks(s *fsm.State) error {
	needed := false
	for id, x := range m.sessions {
		needed = needed || x.owner != ""
		if got, want := s.LeaseAgeNanos(id), age(x.ticks); got != want {
			return fmt.Errorf("session %+v has the age %d, want %d", x, got, want)
		}
	}
	timed := map[uint64]fsm.TimedHold{}
	s.Timed(func(t fsm.TimedHold) bool { timed[t.Token] = t; return true })
	for c := range m.claims() {
		if c.token == 0 || c.terms.GetLeastNanos() == 0 {
			continue
		}
		needed = true
		if t := timed[c.token]; t.Tenths != c.passed || t.Changes != c.changes || t.MoreNanos != age(c.ticks) {
			return fmt.Errorf("minimum time %+v, want %+v", t, c)
		}
	}
	if want := needed && m.version >= 3; s.NeedsTicks() != want {
		return fmt.Errorf("needs ticks: %t, want %t", !want, want)
	}
	return nil
}
