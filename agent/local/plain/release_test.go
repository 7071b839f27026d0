package plain

import (
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/raftlock/raftlock/agent/link/linkpb"
	"github.com/raftlock/raftlock/fsm/command"
)

// grants lets the owner acquire lock x, and answers with a token at a log index.
func (s *cluster) grants(token, index uint64) {
	go func() {
		_, _ = s.c.Acquire(s.t.Context(), &command.PlainAcquire{Owner: "o", Lock: "x", TtlNanos: uint64(time.Minute), Identity: "uid:1"}, nil, 0)
	}()
	f := proposed(s.proposal(), &command.Result{
		Code: command.Code_CODE_OK, TtlNanos: uint64(time.Minute), Standings: []*command.Standing{{State: command.Standing_STATE_HELD, Token: token}},
	})
	f.GetProposed().Applied = index
	s.down(f)
}

func (s *cluster) releases(token uint64, by Releaser) <-chan error {
	failed := make(chan error, 1)
	go func() {
		_, err := s.c.Release(s.t.Context(), &command.PlainRelease{Owner: "o", Lock: "x", Token: token}, by)
		failed <- err
	}()
	return failed
}

func (s *cluster) wantAbandoned(failed <-chan error) {
	s.t.Helper()
	if p := s.proposals(); len(p) > 0 {
		s.t.Fatalf("sent %v", p)
	}
	if err := <-failed; !errors.Is(err, ErrAbandoned) {
		s.t.Errorf("got %v, want ErrAbandoned", err)
	}
}

// The caller goes at index 7, and the agent handles its release later. It may be sent only with that
// index, and only where the leader can judge it by that.
func TestReleaseOfACallerThatHasGone(t *testing.T) {
	for name, c := range map[string]struct {
		meanwhile     func(*cluster)
		token         uint64
		noToken, sent bool
	}{
		"acquired again": {meanwhile: func(s *cluster) { s.grants(5, 9) }, token: 5, sent: true},
		"a new link":     {meanwhile: (*cluster).relink, token: 5, sent: true},
		"no token, acquired again, and a new link": {meanwhile: func(s *cluster) { s.grants(5, 8); s.relink() }, token: 5, noToken: true},
		"no token":                    {meanwhile: func(*cluster) {}, token: 5, noToken: true, sent: true},
		"no token, and a new grant":   {meanwhile: func(s *cluster) { s.grants(6, 8) }, token: 6, noToken: true},
		"no token, granted elsewhere": {meanwhile: func(*cluster) {}, token: 6, noToken: true},
	} {
		t.Run(name, func(t *testing.T) {
			withCluster(t, func(t *testing.T, s *cluster) {
				s.grants(5, 7)
				went := s.c.Position()
				c.meanwhile(s)
				failed := s.releases(c.token, Releaser{NoToken: c.noToken, Departure: func() (uint64, bool) { return went, true }})
				if c.sent {
					p := s.proposal()
					if p.GetSince() != 7 {
						t.Errorf("it carries the index %d, want 7", p.GetSince())
					}
					s.applied(p, &command.Result{Code: command.Code_CODE_SUPERSEDED})
				}
				s.wantAbandoned(failed)
			})
		})
	}
}

// The leader gets a release with a token in any case, and is told that its index proves nothing.
func TestReleaseWithATokenOutlastsItsCaller(t *testing.T) {
	for _, noToken := range []bool{false, true} {
		withCluster(t, func(t *testing.T, s *cluster) {
			var gone atomic.Bool
			failed := s.releases(5, Releaser{NoToken: noToken, Departure: func() (uint64, bool) { return 1, gone.Load() }})
			if p := s.proposal(); p.Unsure || p.ByToken == noToken {
				t.Errorf("first sent %v", p)
			}
			gone.Store(true)
			s.relink()
			if noToken {
				s.wantAbandoned(failed)
				return
			}
			p := s.proposal()
			s.applied(p, &command.Result{})
			if err := <-failed; err != nil || !p.Unsure || !p.ByToken {
				t.Errorf("got %v after sending %v", err, p)
			}
		})
	}
}

// A new leader does not know of the acquire that came after the caller had gone.
func TestReleaseAfterANewLinkHasOnlyItsToken(t *testing.T) {
	withCluster(t, func(t *testing.T, s *cluster) {
		s.grants(5, 7)
		went := s.c.Position()
		s.grants(5, 8)
		s.relink()
		failed := s.releases(5, Releaser{Departure: func() (uint64, bool) { return went, true }})
		p := s.proposal()
		if !p.Unsure {
			t.Errorf("sent %v, as if its index proved something", p)
		}
		s.applied(p, &command.Result{Code: command.Code_CODE_SUPERSEDED})
		s.wantAbandoned(failed)
	})
}

func TestReleaseWithoutATokenIsNotResentAfterItsCallerHasGone(t *testing.T) {
	for name, event := range map[string]func(*cluster, *linkpb.Propose){
		"a new link": func(s *cluster, _ *linkpb.Propose) { s.relink() },
		"superseded": func(s *cluster, p *linkpb.Propose) { s.applied(p, &command.Result{Code: command.Code_CODE_SUPERSEDED}) },
	} {
		t.Run(name, func(t *testing.T) {
			withCluster(t, func(_ *testing.T, s *cluster) {
				var gone atomic.Bool
				failed := s.releases(5, Releaser{NoToken: true, Departure: func() (uint64, bool) { return 1, gone.Load() }})
				p := s.proposal()
				gone.Store(true)
				event(s, p)
				s.wantAbandoned(failed)
			})
		})
	}
}
