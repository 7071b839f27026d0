package session

import (
	"testing"
	"time"

	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/fsm/command"
)

// openedWith returns an application whose session has n holds.
func (s *side) openedWith(id byte, n int) *app {
	a := &app{s: s, id: ID{id}, longLists: true, exited: make(chan struct{}), in: make(chan *api.SessionRequest, 16), closed: make(chan struct{})}
	s.serve(a)
	a.open(1, usualTTL)
	s.attached(a, s.proposal(), uint64(id))
	s.h.mu.Lock()
	defer s.h.mu.Unlock()
	x := s.h.sessions[a.id]
	for ; n > 0; n-- {
		x.entries[x.next] = &entry{seq: x.next, acquire: true, answered: true, grant: grantReported, token: x.next}
		x.count(x.entries[x.next])
		x.next++
	}
	return a
}

func TestASmallSessionIsRenewedBeforeLargeOnesAreReconciled(t *testing.T) {
	holdersSide(t, func(t *testing.T, s *side) {
		large, medium, small := s.openedWith(1, waveLater+1), s.openedWith(2, waveLater), s.openedWith(3, 1)
		s.relink()
		for _, a := range []*app{small, medium, large} {
			s.pass(100 * time.Millisecond)
			for i, p := range s.proposals() {
				if ID(p.Command.Session) != a.id {
					t.Fatalf("command %d of the wave of session %d is for session %d", i, a.id[0], p.Command.Session[0])
				}
				s.applied(p, &command.Result{})
			}
			a.heard()
			s.confirmed(s.beat())
			if at, _ := renewal(a.heard()); at < 0 {
				t.Fatalf("session %d is not renewed after its wave", a.id[0])
			}
			s.h.Tick()
		}
	})
}
