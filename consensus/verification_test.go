package consensus

import (
	"errors"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftlock/raftlock/consensus/hraft"
	"github.com/raftlock/raftlock/consensus/hraft/rafttest"
	"github.com/raftlock/raftlock/fsm"
)

// image copies a member's disk, as a backup of its machine would.
func (m *member) image(t *testing.T) *rafttest.Disk {
	t.Helper()
	d := rafttest.NewDisk()
	last, err := m.disk.LastIndex()
	for i := uint64(1); i <= last && err == nil; i++ {
		var e raft.Log
		if err = m.disk.GetLog(i, &e); err == nil {
			e.Data = append([]byte(nil), e.Data...)
			err = d.InmemStore.StoreLog(&e)
		}
	}
	if err != nil {
		t.Fatal(err)
	}
	for _, key := range []string{hraft.StoredTerm, "LastVoteTerm", storedApplied} {
		if v, err := m.disk.GetUint64([]byte(key)); err == nil {
			_ = d.InmemStore.SetUint64([]byte(key), v)
		}
	}
	if v, err := m.disk.Get([]byte("LastVoteCand")); err == nil {
		_ = d.InmemStore.Set([]byte("LastVoteCand"), v)
	}
	return d
}

// stop ends a member like a crash: the other members are not told, and must notice by
// themselves.
func (c *cluster) stop(m *member) {
	c.t.Helper()
	if err := m.node.Close(); err != nil && !errors.Is(err, ErrCloseTimeout) {
		c.t.Fatal(err)
	}
}

// restore starts a member with an older disk.
func (c *cluster) restore(m *member, d *rafttest.Disk) {
	m.disk = d
	c.open(m)
}

func has(t *testing.T, m *member, lock string) bool {
	t.Helper()
	_, there := m.node.StaleView().Get("l-" + lock)
	return there
}

func mustPropose(t *testing.T, l *Leadership, lock string) (token uint64) {
	t.Helper()
	a := propose(t, l, acquire(lock))
	if a.err != nil {
		t.Fatalf("acquire %s: %v", lock, a.err)
	}
	return a.result.Standings[0].Token
}

// The disk of a voter was restored, so the voter has forgotten an entry. Of the three
// servers, only the leader still has that entry. The third server lacks it too and does
// not hear the leader. It must not be elected with the restored voter's vote.
func TestRestoredVoterElectsNobodyBesideALeader(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newCluster(t, 3, 0, nil)
		defer c.close()
		lead, l := c.leader()
		voter, third := c.followers(lead)[0], c.followers(lead)[1]
		mustPropose(t, l, "before")
		time.Sleep(time.Second)
		old := voter.image(t)
		c.net.Cut(lead.addr, third.addr)
		mustPropose(t, l, "kept") // stored by the leader and the voter
		c.stop(voter)
		// The leader's messages reach the voter late. Just before that, the third server
		// asks for votes.
		c.net.Change(func() {
			c.net.Allow = func(from, to raft.ServerAddress, q any) bool {
				_, appends := q.(*raft.AppendEntriesRequest)
				return !appends || from != lead.addr
			}
		})
		time.Sleep(300 * time.Millisecond)
		c.restore(voter, old)
		time.Sleep(500 * time.Millisecond)
		c.net.Change(func() { c.net.Allow = nil })
		time.Sleep(5 * time.Second)
		c.net.Heal()
		time.Sleep(10 * time.Second)
		if m, _ := c.leader(); !has(t, m, "kept") {
			t.Error("an entry that was committed is gone")
		}
	})
}

// The leader has died. Of the remaining servers, one still has an entry that the restored
// voter has forgotten. Only that server may be elected.
func TestRestoredVoterElectsWhoRemembers(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newCluster(t, 5, 0, nil)
		defer c.close()
		lead, l := c.leader()
		f := c.followers(lead)
		voter, remembers, lag := f[0], f[1], f[2:]
		mustPropose(t, l, "before")
		time.Sleep(time.Second)
		old := voter.image(t)
		for _, m := range lag {
			c.net.Cut(m.addr, c.addrs(m)...)
		}
		mustPropose(t, l, "kept")
		c.stop(voter)
		c.stop(lead)
		c.net.Heal()
		// At first, nobody hears that this server is a candidate. So the others have every chance to win.
		c.net.Change(func() {
			c.net.Allow = func(from, _ raft.ServerAddress, request any) bool {
				switch request.(type) {
				case *raft.RequestPreVoteRequest, *raft.RequestVoteRequest:
					return from != remembers.addr
				}
				return true
			}
		})
		time.AfterFunc(3*time.Second, func() { c.net.Change(func() { c.net.Allow = nil }) })
		c.restore(voter, old)
		m, _ := c.leader(lead)
		if !has(t, m, "kept") {
			t.Errorf("%s leads without an entry that was committed; %s has it", m.id, remembers.id)
		}
		c.open(lead)
		time.Sleep(5 * time.Second)
	})
}

// The disk of a voter was restored from a time before the server was a member, so its stores
// are empty, and a leader has made it start. Then the leader dies, which is the only other
// server with the newest entry. The rest of the cluster goes on without that entry, but the
// token in it must not be given out again.
func TestVoterThatWasEmptiedRepeatsNoToken(t *testing.T) {
	bubble(t, func(t *testing.T) {
		added := false
		c := newCluster(t, 3, 0, func(cfg *Config) { cfg.Observe, cfg.Added = nil, added })
		defer c.close()
		lead, l := c.leader()
		voter, third := c.followers(lead)[0], c.followers(lead)[1]
		c.net.Cut(third.addr, c.addrs(third)...)
		lost := mustPropose(t, l, "lost")
		c.stop(voter)
		c.stop(lead)
		c.net.Heal()
		added = true
		c.restore(voter, rafttest.NewDisk())
		_, l = c.leader(lead)
		if next := mustPropose(t, l, "next"); next <= lost {
			t.Errorf("token %d after %d", next, lost)
		}
	})
}

// A majority was restored, and no other server remembers more. Committed entries are lost
// then, but no token may be given out twice. The server that had applied the lost entries
// must report this when it is back.
func TestRestoredMajority(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newCluster(t, 3, 0, func(cfg *Config) { cfg.Observe = nil })
		defer c.close()
		lead, l := c.leader()
		mustPropose(t, l, "before")
		time.Sleep(time.Second)
		images := map[*member]*rafttest.Disk{}
		for _, m := range c.followers(lead) {
			images[m] = m.image(t)
		}
		highest := mustPropose(t, l, "lost")
		time.Sleep(2 * time.Second)
		c.stop(lead)
		for m, old := range images {
			c.stop(m)
			c.restore(m, old)
		}
		_, l = c.leader(lead)
		if token := mustPropose(t, l, "lost"); token <= highest {
			t.Errorf("token %d was given out again or goes back: %d", highest, token)
		}
		c.open(lead)
		select {
		case err := <-lead.fatal:
			if !errors.Is(err, ErrEntriesLost) {
				t.Errorf("it stops with %v", err)
			}
		case <-time.After(20 * time.Second):
			t.Error("the one that had applied what is lost obeys without a word")
		}
		c.stop(lead)
		c.open(lead) // as the agent's supervisor does
		until(t, "it follows", func() bool { return lead.node.AppliedIndex() >= l.node.AppliedIndex() })
		if a, b := hash(lead), hash(l.node); a != b {
			t.Error("replicas differ")
		}
	})
}

func hash(of any) (h uint64) {
	n, ok := of.(*Node)
	if !ok {
		n = of.(*member).node
	}
	n.Inspect(func(s *fsm.State) { h = s.Hash() })
	return h
}

// A leader was frozen (here: cut off), and meanwhile the others lost entries that it had
// applied. When it can hear them again, it is told to delete these entries from its log.
// It must stop instead.
func TestFrozenLeaderDoesNotCutWhatItApplied(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newCluster(t, 3, 0, func(cfg *Config) { cfg.Observe = nil })
		defer c.close()
		lead, l := c.leader()
		mustPropose(t, l, "before")
		time.Sleep(time.Second)
		images := map[*member]*rafttest.Disk{}
		for _, m := range c.followers(lead) {
			images[m] = m.image(t)
		}
		mustPropose(t, l, "lost")
		c.net.Cut(lead.addr, c.addrs(lead)...)
		for m, old := range images {
			c.stop(m)
			c.restore(m, old)
		}
		_, l = c.leader(lead)
		mustPropose(t, l, "new")
		c.net.Heal()
		select {
		case err := <-lead.fatal:
			if !errors.Is(err, ErrEntriesLost) {
				t.Errorf("it stops with %v", err)
			}
		case <-time.After(20 * time.Second):
			t.Error("it goes on with the effect of entries that nobody else has")
		}
	})
}

// If the servers are restarted one after another, a majority always goes on, and the tokens do not
// jump. If all are restarted at once, the tokens must jump, since this cannot be told from a
// restore.
func TestTokensLeapWhenAllWereStartedAnew(t *testing.T) {
	const jumped = 1 << 40
	bubble(t, func(t *testing.T) {
		c := newCluster(t, 3, 0, nil)
		defer c.close()
		lead, l := c.leader()
		if token := mustPropose(t, l, "a"); token != 1 {
			t.Errorf("a new cluster begins with token %d", token)
		}
		for _, m := range c.followers(lead) {
			c.stop(m)
			c.open(m)
			time.Sleep(3 * time.Second)
		}
		c.stop(lead)
		_, l = c.leader(lead)
		if token := mustPropose(t, l, "b"); token != 2 {
			t.Errorf("after restarts in turn the next token is %d", token)
		}
		c.open(lead)
		for _, m := range c.members {
			c.stop(m)
		}
		for _, m := range c.members {
			c.open(m)
		}
		_, l = c.leader()
		first := mustPropose(t, l, "c")
		if seconds := uint64(time.Now().Unix()); first < jumped || first > (seconds+1)<<21+jumped {
			t.Errorf("after a restart of all the next token is %d", first)
		}
		if token := mustPropose(t, l, "d"); token != first+1 {
			t.Errorf("and then %d", token)
		}
	})
}

// An agent that is the only voter can ask no other, and its disk can be restored from a backup too.
// So its tokens must jump at each restart.
func TestTokensOfOneAgentLeapAtItsRestart(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newCluster(t, 1, 0, nil)
		defer c.close()
		m, l := c.leader()
		old := m.image(t)
		highest := mustPropose(t, l, "a")
		c.stop(m)
		c.restore(m, old)
		_, l = c.leader()
		if token := mustPropose(t, l, "b"); token <= highest {
			t.Errorf("token %d after %d", token, highest)
		}
	})
}

// Voters on different continents restart, and one of them is gone. The other two get each
// other's answers late, and must still elect a leader.
func TestDoubtEndsInASlowNetwork(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newCluster(t, 3, 0, nil)
		defer c.close()
		c.leader()
		for _, m := range c.members {
			c.stop(m)
		}
		c.net.Change(func() { c.net.Latency, c.net.Timeout = 150*time.Millisecond, 5*time.Second })
		for _, m := range c.members[1:] {
			c.open(m)
		}
		c.leader(c.members[0])
	})
}

// A voter is restored during a long outage of the network. When the network is back, the
// voter must take into account what another server remembers, however long the voter
// itself has been running.
func TestRestoredVoterIsPatientAfterAnOutage(t *testing.T) {
	for range 5 { // which server becomes a candidate first is chance
		bubble(t, func(t *testing.T) {
			c := newCluster(t, 3, 0, func(cfg *Config) { cfg.Observe = nil })
			defer c.close()
			lead, l := c.leader()
			voter, lag := c.followers(lead)[0], c.followers(lead)[1]
			mustPropose(t, l, "before")
			time.Sleep(2 * time.Second)
			old := voter.image(t)
			c.net.Cut(lag.addr, c.addrs(lag)...)
			mustPropose(t, l, "kept")
			c.net.Cut(lead.addr, c.addrs(lead)...)
			c.stop(voter)
			c.restore(voter, old)
			time.Sleep(time.Minute)
			c.net.Heal()
			if m, _ := c.leader(); !has(t, m, "kept") {
				t.Errorf("%s leads without an entry that was committed; %s has it", m.id, lead.id)
			}
			time.Sleep(5 * time.Second)
		})
	}
}

// All servers were restarted, and only one of them can reach the others. It must be
// elected, although none of the servers that vote for it can reach a majority.
func TestDoubtEndsWhereFewReachEachOther(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newCluster(t, 5, 0, nil)
		defer c.close()
		_, l := c.leader()
		mustPropose(t, l, "a")
		for _, m := range c.members {
			c.stop(m)
		}
		for _, m := range c.members[1:] {
			for _, other := range c.members[1:] {
				if other != m {
					c.net.Cut(m.addr, other.addr)
				}
			}
		}
		for _, m := range c.members {
			c.open(m)
		}
		until(t, "somebody leads", func() bool {
			for _, m := range c.members {
				if m.side.leadership() != nil {
					return true
				}
			}
			return false
		})
		_, l = c.leader()
		mustPropose(t, l, "b")
	})
}
