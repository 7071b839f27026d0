package route

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlock/raftlock/agent/link"
	"github.com/raftlock/raftlock/agent/link/linkpb"
	"github.com/raftlock/raftlock/agent/local/session"
	"github.com/raftlock/raftlock/agent/local/uplink"
	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/internal/finding"
	"github.com/raftlock/raftlock/internal/sleep"
)

// servers are the tenants' ports of a, b and c, and a balancer that takes them in turn.
type servers struct {
	sync.Mutex
	leader       string
	term         uint64
	links        uint32
	refuse       map[string]*linkpb.Welcome
	down, paused map[string]bool
	hidden       bool          // only the balancer can be reached
	handshake    time.Duration // how long a login takes
	logins       int
	link         *tenantConn // the leader's

	host   *session.Host
	router *Tenant
}

type tenantConn struct {
	*servers
	at        string
	number    uint64
	term      uint64
	forgotten bool
	answers   chan []*link.Down
	closed    context.Context
	close     func()
}

func (c *tenantConn) Send(frames []*link.Up) error {
	c.Lock()
	defer c.Unlock()
	for _, f := range frames {
		if !c.paused[c.at] && c.leader == c.at && !c.forgotten {
			c.answers <- []*link.Down{{Frame: &linkpb.Down_Beat{Beat: &linkpb.BeatAnswer{Number: f.GetBeat().Number, Links: c.links}}}}
		}
	}
	return nil
}

func (c *tenantConn) Recv() ([]*link.Down, error) {
	select {
	case frames := <-c.answers:
		return frames, nil
	case <-c.closed.Done():
		return nil, link.ErrClosed
	}
}

func (c *tenantConn) Ping(context.Context) {}
func (c *tenantConn) Close()               { c.close() }

func (s *servers) login(ctx context.Context, at string, number uint64) (link.UpConn, *linkpb.Welcome, error) {
	s.Lock()
	down := s.hidden && at != "balancer"
	if !down {
		s.logins++
	}
	if at == "balancer" {
		at = []string{"a", "b", "c"}[s.logins%3]
	}
	takes := s.handshake
	if s.paused[at] {
		takes = link.LoginTimeout
	}
	s.Unlock()
	sleep.For(ctx, takes)
	s.Lock()
	defer s.Unlock()
	w := &linkpb.Welcome{ServerId: at, Term: s.term, Tenant: &linkpb.TenantWelcome{}}
	switch {
	case down || s.down[at] || takes == link.LoginTimeout || ctx.Err() != nil:
		return nil, nil, errors.New("no connection")
	case at == "foreign":
		return nil, nil, LoginError{errors.New("wrong pin")}
	case s.refuse[at] != nil:
		w = s.refuse[at]
	case at != s.leader:
		w.Refusal, w.LeaderAddress = linkpb.Welcome_REFUSAL_NOT_LEADER, s.leader
	case s.link != nil && s.link.term == s.term && s.link.number >= number:
		w.Refusal = linkpb.Welcome_REFUSAL_OLD_LINK
	default:
		s.link = &tenantConn{servers: s, at: at, number: number, term: s.term, answers: make(chan []*link.Down, 100)}
		s.link.closed, s.link.close = context.WithCancel(context.Background())
		return s.link, w, nil
	}
	return nil, w, link.ErrRefused
}

// withSidecar runs a sidecar on virtual time, and starts the script after a second.
func withSidecar(t *testing.T, join string, s *servers, script func(*testing.T)) {
	synctest.Test(t, func(t *testing.T) {
		log, began := slog.New(slog.DiscardHandler), time.Now()
		s.leader, s.term = "a", 1
		s.host = session.New(session.Config{Clock: func() time.Duration { return time.Hour + time.Since(began) }, Log: log, Wake: func() {}})
		s.router = NewTenant(TenantConfig{
			Join: strings.Fields(join), Login: s.login, Accept: func(*linkpb.Welcome) error { return nil }, Parts: uplink.Parts{s.host}, Sessions: s.host, Log: log,
		})
		go s.router.Run(t.Context())
		go func() {
			for ; t.Context().Err() == nil; sleep.For(t.Context(), 10*time.Millisecond) {
				s.host.Tick()
			}
		}()
		time.Sleep(time.Second)
		script(t)
	})
}

func (s *servers) change(f func()) {
	s.Lock()
	defer s.Unlock()
	s.logins = 0
	f()
}

// after waits, and checks what the sidecar reports and how often it has logged in since the last change.
func (s *servers) after(t *testing.T, d time.Duration, leader string, reach api.Reason, loginsMax int) {
	t.Helper()
	time.Sleep(d)
	got, reached := s.router.Leader().ServerID, s.host.Reach()
	s.Lock()
	defer s.Unlock()
	if got != leader || reached != reach || s.logins > loginsMax {
		t.Errorf("got leader %q, %v after %d logins; want %q, %v after at most %d", got, reached, s.logins, leader, reach, loginsMax)
	}
}

const (
	reached  = api.Reason_REASON_OK
	noLeader = api.Reason_REASON_NO_LEADER
)

func TestTenantFollowsTheLeader(t *testing.T) {
	for _, c := range []struct {
		join   string
		hidden bool
	}{{"a b c", false}, {"balancer", false}, {"balancer", true}} {
		s := &servers{hidden: c.hidden}
		withSidecar(t, c.join, s, func(t *testing.T) {
			s.after(t, time.Minute, "a", reached, 3)
			s.change(func() { s.leader, s.down = "", map[string]bool{"a": true}; s.link.Close() })
			s.after(t, time.Second, "", noLeader, 25)
			s.change(func() { s.leader, s.term = "b", 2 })
			s.after(t, 500*time.Millisecond, "b", reached, 3)
			s.change(func() { s.leader, s.term, s.down, s.paused = "c", 3, nil, map[string]bool{"b": true} })
			s.after(t, 2*time.Second, "c", reached, 4)
			s.change(func() { s.down, s.paused = map[string]bool{"a": true, "b": true, "c": true}, nil; s.link.Close() })
			s.after(t, time.Second, "", api.Reason_REASON_NO_QUORUM, 25)
		})
	}
}

func TestTenantKeepsASlowLinkAndReplacesAForgottenOne(t *testing.T) {
	s := &servers{hidden: true}
	withSidecar(t, "balancer", s, func(t *testing.T) {
		var first *tenantConn
		s.change(func() { first = s.link; first.forgotten = true })
		s.after(t, 1600*time.Millisecond, "a", noLeader, 25)
		s.change(func() { first.forgotten = false })
		s.host.BeatSoon()
		s.after(t, time.Minute, "a", reached, 25)
		if first.closed.Err() != nil {
			t.Error("the link was closed")
		}
		s.change(func() { first.forgotten = true })
		s.after(t, 4*time.Second, "a", reached, 40)
	})
}

func TestTenantNamesTheLeaderThatItCannotReach(t *testing.T) {
	for _, linkBreaks := range []bool{false, true} {
		s := &servers{}
		withSidecar(t, "a b c", s, func(t *testing.T) {
			saysAfter := func(d time.Duration, want string) {
				t.Helper()
				time.Sleep(d)
				if got, _, _ := strings.Cut(finding.Sentence(s.router.Trouble()), ":"); got != want {
					t.Errorf("it says %q, want %q", got, want)
				}
			}
			s.change(func() { s.paused = map[string]bool{"a": true} })
			if linkBreaks {
				s.link.Close()
			}
			saysAfter(time.Second, "") // this could be an ordinary failover
			saysAfter(6*time.Second, "cannot reach the leader at a")
			s.change(func() {
				s.refuse = map[string]*linkpb.Welcome{"c": {Refusal: linkpb.Welcome_REFUSAL_NOT_LEADER, Tenant: &linkpb.TenantWelcome{}}}
			})
			for range 60 {
				saysAfter(time.Second, "cannot reach the leader at a") // although c knows no leader
			}
			s.change(func() { s.leader = "" })
			saysAfter(5*time.Second, "")
			s.change(func() { s.leader, s.term = "a", 2 })
			saysAfter(10*time.Second, "cannot reach the leader at a")
			s.change(func() { s.paused = nil })
			saysAfter(link.LoginTimeout+time.Second, "")
		})
	}
}

func TestTenantSparesBusyServers(t *testing.T) {
	s := &servers{links: 1000}
	withSidecar(t, "a", s, func(t *testing.T) {
		time.Sleep(time.Second)
		s.change(func() { s.handshake = 8 * time.Second; s.link.Close() })
		s.after(t, 12*time.Second, "a", reached, 3)
		s.change(func() { s.handshake, s.leader = 0, ""; s.link.Close() })
		s.after(t, 5*time.Minute, "", noLeader, 250)
	})
}

func TestTenantSaysWhyItIsRefused(t *testing.T) {
	refusal := func(r linkpb.Welcome_Refusal) *linkpb.Welcome {
		return &linkpb.Welcome{Refusal: r, Tenant: &linkpb.TenantWelcome{Detail: "the cause"}}
	}
	denied := refusal(linkpb.Welcome_REFUSAL_DENIED)
	for _, c := range []struct {
		refuse map[string]*linkpb.Welcome
		want   api.Reason
	}{
		{map[string]*linkpb.Welcome{"a": denied, "b": denied, "c": denied}, api.Reason_REASON_DENIED},
		{map[string]*linkpb.Welcome{"a": refusal(linkpb.Welcome_REFUSAL_QUOTA)}, api.Reason_REASON_LIMIT},
	} {
		s := &servers{refuse: c.refuse}
		withSidecar(t, "a b c", s, func(t *testing.T) {
			for range 100 {
				s.after(t, 100*time.Millisecond, "", c.want, 30)
			}
			if _, detail := s.host.Refusal(); !strings.HasSuffix(detail, "the cause") || detail != finding.Sentence(s.router.Trouble()) {
				t.Errorf("the detail is %q", detail)
			}
			s.change(func() { s.refuse = map[string]*linkpb.Welcome{"b": denied} })
			s.after(t, 4*time.Second, "a", reached, 3)
			if why, _ := s.host.Refusal(); why != reached || finding.Sentence(s.router.Trouble()) != "" {
				t.Errorf("still %v, %q", why, finding.Sentence(s.router.Trouble()))
			}
		})
	}
	s := &servers{}
	withSidecar(t, "foreign", s, func(t *testing.T) { s.after(t, 0, "", api.Reason_REASON_DENIED, 4) })
}

// A server that is down does not hide what the others say, until they are down too.
func TestRefusalBesideADeadServer(t *testing.T) {
	denied := &linkpb.Welcome{Refusal: linkpb.Welcome_REFUSAL_DENIED, Tenant: &linkpb.TenantWelcome{}}
	s := &servers{refuse: map[string]*linkpb.Welcome{"a": denied, "b": denied}, down: map[string]bool{"c": true}}
	withSidecar(t, "a b c", s, func(t *testing.T) {
		for seconds := range 60 {
			s.after(t, time.Second, "", api.Reason_REASON_DENIED, 10+seconds)
		}
		s.change(func() { s.down = map[string]bool{"a": true, "b": true, "c": true} })
		s.after(t, 15*time.Second, "", api.Reason_REASON_NO_QUORUM, 200)
	})
}
