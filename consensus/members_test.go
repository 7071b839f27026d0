package consensus

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/raftlock/raftlock/tests/helpers/needs"
)

// hasMember reports whether a server is in the configuration.
func (m *member) hasMember(t testing.TB, id ServerID) bool {
	t.Helper()
	servers, err := m.node.Servers()
	if err != nil {
		t.Fatal(err)
	}
	return slices.ContainsFunc(servers, func(s Server) bool { return s.ID == id })
}

// A leader decides to remove a server. Before it does so, another server leads for a
// moment, and then the first one again. What it decided before does not happen any more,
// because it may have been wrong since.
func TestChangeOfAnEarlierLeadership(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newCluster(t, 3, 0, nil)
		defer c.close()
		m, l := c.leader()
		other, victim := c.followers(m)[0], c.followers(m)[1]
		decided := members(t, l)
		for _, to := range []*member{other, m} {
			from, _ := c.leader()
			if err := from.node.Transfer(t.Context(), to.id, string(to.addr)); err != nil {
				t.Fatal(err)
			}
			until(t, "it leads", func() bool { now, _ := c.leader(); return now == to })
		}
		if err := decided.Remove(t.Context(), victim.id); !errors.Is(err, ErrNotLeading) {
			t.Errorf("remove: %v", err)
		}
		// The change may also reach raft later, because its goroutine had to wait.
		_, now := c.leader()
		members(t, now)
		decided.leadership = now
		if err := decided.Remove(t.Context(), victim.id); err == nil {
			t.Error("raft made a change that an earlier leadership had decided on")
		}
		if !m.hasMember(t, victim.id) {
			t.Error("the server was removed")
		}
	})
}

// A change names the list of members on which it was decided, and does not happen if the
// list is another one by then.
func TestChangeOfAnOlderList(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newCluster(t, 5, 0, nil)
		defer c.close()
		m, l := c.leader()
		first, second := members(t, l), members(t, l)
		a, b := c.followers(m)[0], c.followers(m)[1]
		if err := first.Remove(t.Context(), a.id); err != nil {
			t.Fatal(err)
		}
		if err := second.Remove(t.Context(), b.id); err == nil || m.hasMember(t, a.id) || !m.hasMember(t, b.id) {
			t.Errorf("removed from an older list: %v", err)
		}
		if err := members(t, l).Remove(t.Context(), b.id); err != nil || m.hasMember(t, b.id) {
			t.Errorf("removed from the newest list: %v", err)
		}
	})
}

// A voter is gone for an hour. A leader that was elected just now counts from its own
// beginning, because it does not know whether the voter was there a moment ago.
func TestSilenceCountsFromThisLeadership(t *testing.T) {
	needs.Slow(t)
	bubble(t, func(t *testing.T) {
		c := newCluster(t, 3, 0, nil)
		defer c.close()
		m, l := c.leader()
		gone, next := c.followers(m)[0], c.followers(m)[1]
		c.net.Cut(gone.addr, c.addrs(gone)...)
		time.Sleep(time.Hour)
		if s := l.Contact(gone.id).Silence; s < 59*time.Minute || s > time.Hour+time.Second {
			t.Errorf("gone for an hour, and silent for %v", s)
		}
		for _, to := range []*member{next, m} { // m knows the voter from its first leadership
			began := time.Now()
			from, _ := c.leader()
			if err := from.node.Transfer(t.Context(), to.id, string(to.addr)); err != nil {
				t.Fatal(err)
			}
			until(t, "it leads", func() bool { now, _ := c.leader(); return now == to })
			time.Sleep(time.Minute)
			_, l := c.leader()
			if s := l.Contact(gone.id).Silence; s < 50*time.Second || s > time.Since(began) {
				t.Errorf("%s leads for %v, and the voter is silent for %v", to.id, time.Since(began), s)
			}
		}
	})
}

// A server is removed and added again an hour later. Its silence counts from then on.
func TestSilenceOfANewMember(t *testing.T) {
	needs.Slow(t)
	bubble(t, func(t *testing.T) {
		c := newCluster(t, 3, 1, nil)
		defer c.close()
		_, l := c.leader()
		standby := c.members[3]
		until(t, "it follows", func() bool { return l.Contact(standby.id).Has == l.node.LastIndex() })
		if err := members(t, l).Remove(t.Context(), standby.id); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Hour)
		c.net.Cut(standby.addr, c.addrs(standby)...)
		if err := members(t, l).AddNonvoter(t.Context(), standby.id, string(standby.addr)); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute)
		if s := l.Contact(standby.id).Silence; s < 59*time.Second || s > 61*time.Second {
			t.Errorf("a member for a minute, and silent for %v", s)
		}
		c.net.Heal()
		until(t, "it is in contact", func() bool { return l.Contact(standby.id).Silence == 0 })
	})
}
