package session

import (
	"testing"

	"github.com/raftlock/raftlock/agent/link"
	"github.com/raftlock/raftlock/agent/link/linkpb"
	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/fsm/command"
)

// heldBeliefs returns n entries of an application's list, which say that it holds a lock.
func heldBeliefs(n int) []*api.Belief {
	list := beliefs(2, n)
	for _, b := range list {
		b.Lock, b.Token = "x", b.Seq
	}
	return list
}

// answerPage answers one page of a reconcile: everything that it names is held. One hold is
// revoked.
func (s *side) answerPage(p *linkpb.Propose, revoked uint64) {
	r := &command.Result{}
	for _, b := range p.Command.GetReconcilePage().Named {
		st := heldStanding(b.Seq, "x", b.Token)
		st.Revoked = b.Seq == revoked
		r.Standings = append(r.Standings, st)
	}
	s.applied(p, r)
}

// The list of a session with many locks takes several messages from the application, several
// commands to the cluster, and several messages back. Until the cluster has answered all of it,
// it is not known which holds are revoked, and no heartbeat speaks for the session.
func TestLongList(t *testing.T) {
	holdersSide(t, func(t *testing.T, s *side) {
		const n = 10_000
		a := s.connect(&app{id: ID{1}, exited: make(chan struct{}), ttl: usualTTL})
		a.longLists = true
		a.resume(1, s.now()+usualTTL/2)
		s.attached(a, s.proposal(), 1)
		a.heard()
		a.listLong(n+2, heldBeliefs(n)...)
		pages := s.proposals()
		if len(pages) != 3 {
			t.Fatalf("%d pages", len(pages))
		}
		next, named := uint64(0), 0
		for _, p := range pages {
			page := p.Command.GetReconcilePage()
			if complaint := command.Valid(p.Command); complaint != "" || page.From != next {
				t.Fatalf("a page from %d follows one to %d; %s", page.From, next, complaint)
			}
			next, named = page.Next, named+len(page.Named)
		}
		if next != n+2 || named != n {
			t.Fatalf("the pages name %d sequences below %d", named, next)
		}
		was := s.h.sessions[a.id].lease.deadline
		for i, p := range pages {
			if x := s.h.sessions[a.id]; x.lease.confirmed || x.lease.deadline != was {
				t.Fatalf("confirmed after %d pages", i)
			}
			for _, r := range a.heard() {
				if r.GetReconciled() != nil {
					t.Fatalf("the application got its answer after %d pages", i)
				}
			}
			s.answerPage(p, 2)
		}
		if !s.h.sessions[a.id].lease.confirmed {
			t.Fatal("not confirmed")
		}
		told := map[uint64]*api.Standing{}
		more := true
		for _, r := range a.heard() {
			if r := r.GetReconciled(); r != nil {
				if !more {
					t.Fatal("the answer goes on after its last message")
				}
				more = r.More
				for _, st := range r.Standings {
					told[st.Seq] = st
				}
			}
		}
		if len(told) != n || more {
			t.Fatalf("told of %d holds, more: %v", len(told), more)
		}
		if !told[2].Revoked || told[3].Revoked {
			t.Errorf("the first hold is revoked, and the application was told %v and %v", told[2], told[3])
		}
	})
}

// One command can grant all locks that a session waits for. The application gets an update of
// each, even if it reads none of them at that moment.
func TestManyGrantsAtOnce(t *testing.T) {
	holdersSide(t, func(t *testing.T, s *side) {
		const n = streamQueueMax + 1
		a := s.connect(&app{id: ID{1}, exited: make(chan struct{}), ttl: usualTTL})
		a.longLists = true
		a.open(1, usualTTL)
		s.attached(a, s.proposal(), 1)
		a.listLong(n+2, beliefs(2, n)...)
		for _, p := range s.proposals() {
			r := &command.Result{}
			for _, b := range p.Command.GetReconcilePage().Named {
				r.Standings = append(r.Standings, &command.Standing{Seq: b.Seq, State: command.Standing_STATE_WAITING, Lock: "x", Position: 1})
			}
			s.applied(p, r)
		}
		a.heard()
		var grants []*link.Down
		for seq := range uint64(n) {
			grants = append(grants, &link.Down{Frame: &linkpb.Down_Notice{Notice: &linkpb.Notice{
				Session: a.id[:], Attachment: 1, Notice: &linkpb.Notice_Standing{Standing: heldStanding(seq+2, "x", seq+1)},
			}}})
		}
		a.mu.Lock() // until Unlock, nothing is written to the application
		s.h.Receive(grants)
		a.mu.Unlock()
		if granted := len(a.heard()); granted != n || isClosed(a.closed) {
			t.Errorf("told of %d grants, want %d", granted, n)
		}
	})
}
