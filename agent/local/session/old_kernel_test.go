package session

import (
	"testing"

	"google.golang.org/protobuf/proto"

	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/fsm/command"
)

var openerKey, otherKey = []byte("the key of the opener"), []byte("the key of another process")

// unseen connects a process that the kernel neither identifies nor watches.
func (s *side) unseen(key []byte) *app {
	a := &app{
		s: s, id: ID{1}, ttl: usualTTL, nameless: true, key: key,
		in: make(chan *api.SessionRequest, 16), closed: make(chan struct{}),
	}
	s.serve(a)
	return a
}

// openedUnseen opens a session with openerKey. It also returns what the log has about the opener.
func (s *side) openedUnseen() (*app, *command.Process) {
	s.t.Helper()
	a := s.unseen(openerKey)
	a.open(1, usualTTL)
	open := s.proposal()
	s.attached(a, open, 1)
	if r := a.attached(); r.GetReason() != api.Reason_REASON_OK || r.StreamBound {
		s.t.Fatalf("told %v", r)
	}
	return a, open.Command.GetOpen().Process
}

func TestKeyOutlivesStreamAndAgent(t *testing.T) {
	for _, restart := range []bool{false, true} {
		holdersSide(t, func(t *testing.T, s *side) {
			a, opener := s.openedUnseen()
			a.Close()
			if all := s.proposals(); len(all) != 0 {
				t.Fatalf("the end of the stream asked for %v", all)
			}
			if restart {
				s.restart(8)
			}
			s.unseen(openerKey).resume(2, 0)
			resumer := s.proposal().Command.GetResume().GetProcess()
			resumer.Id = opener.Id
			if !proto.Equal(resumer, opener) || opener.PidfdInode < 1<<63 {
				t.Errorf("opened by %v, resumed by %v", opener, resumer)
			}
		})
	}
}

func TestOnlyTheOpenerResumesByKey(t *testing.T) {
	for name, change := range map[string]func(*app){
		"a pass and no key":    func(a *app) { a.key = nil },
		"a pass and its own":   func(a *app) { a.key = otherKey },
		"another user":         func(a *app) { a.user = "0" },
		"a child that is seen": func(a *app) { a.pid = 2 },
	} {
		t.Run(name, func(t *testing.T) {
			holdersSide(t, func(t *testing.T, s *side) {
				_, opener := s.openedUnseen()
				resume := func() *app {
					b := s.unseen(openerKey)
					change(b)
					b.resume(2, 0)
					return b
				}
				if r := resume().attached(); r.GetReason() != api.Reason_REASON_DENIED {
					t.Fatalf("told %v", r)
				}
				s.restart(8)
				resume()
				if p := s.proposal().Command.GetResume().GetProcess(); p == nil || p.PidfdInode == opener.PidfdInode {
					t.Errorf("after a restart, the log would accept %v", p)
				}
			})
		})
	}
}

// A forked child has the key in its memory. Where the kernel knows better, the key must not help it.
func TestKeyCountsOnlyWithoutTheKernel(t *testing.T) {
	holdersSide(t, func(t *testing.T, s *side) {
		a := s.connect(nil)
		a.key = openerKey
		a.open(1, usualTTL)
		s.attached(a, s.proposal(), 1)
		child := s.further(a)
		child.key = openerKey
		child.resume(2, 0)
		if r := child.attached(); r.GetReason() != api.Reason_REASON_DENIED {
			t.Errorf("told %v", r)
		}
	})
}

// An agent that compared the hash with the inode of the living process would end its session.
func TestKeyProvesNoDeath(t *testing.T) {
	holdersSide(t, func(t *testing.T, s *side) {
		if _, opener := s.openedUnseen(); opener.InitialNamespace {
			t.Errorf("the log has %v", opener)
		}
	})
}

// The job of "raftlock run" may outlive the streams of both its processes.
func TestUnwatchedProcessJoinsAndStays(t *testing.T) {
	holdersSide(t, func(t *testing.T, s *side) {
		s.openedUnseen()
		for first := range 2 {
			b := s.unseen(otherKey).join()
			if first == 0 {
				s.applied(s.proposal(), &command.Result{})
			}
			if r := b.attached(); r.GetReason() != api.Reason_REASON_OK {
				t.Fatalf("told %v", r)
			}
			b.hungUp = true
			b.Close()
			if all := s.proposals(); len(all) != 0 {
				t.Fatalf("asked for %v", all)
			}
		}
	})
}

func TestHangUp(t *testing.T) {
	for name, c := range map[string]struct {
		open   func(*side) *app
		leaves int
	}{
		"is the exit of an unwatched opener": {func(s *side) *app { a, _ := s.openedUnseen(); return a }, 1},
		"is not that of a watched one":       {func(s *side) *app { return s.opened(usualTTL) }, 0},
	} {
		t.Run(name, func(t *testing.T) {
			holdersSide(t, func(t *testing.T, s *side) {
				a := c.open(s)
				a.hungUp = true
				a.Close()
				if all := s.proposals(); len(leaves(all)) != c.leaves {
					t.Errorf("asked for %v", all)
				}
			})
		})
	}
	t.Run("of a former stream is none", func(t *testing.T) {
		holdersSide(t, func(t *testing.T, s *side) {
			a, _ := s.openedUnseen()
			a.hungUp = true
			b := s.unseen(openerKey)
			b.resume(2, 0)
			s.attached(b, s.proposal(), 2)
			if all := s.proposals(); len(leaves(all)) != 0 {
				t.Errorf("asked for %v", all)
			}
		})
	})
}

// As TestExpiredBeforeItsList, but the agent does not see the death.
func TestUnwatchedOpenerExpiredBeforeItsList(t *testing.T) {
	holdersSide(t, func(t *testing.T, s *side) {
		s.restart(8)
		a := s.unseen(openerKey)
		a.resume(9, s.now()+usualTTL)
		s.applied(s.proposal(), listing(76))
		a.Close()
		s.frames()
		s.relink()
		s.h.Tick()
		for _, p := range s.proposals() {
			s.applied(p, &command.Result{Code: command.Code_CODE_NO_SESSION})
		}
		if sessions, _, _ := s.h.Count(); sessions != 0 {
			t.Error("it is kept for ever")
		}
	})
}
