package route

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/raftlock/raftlock/agent/link"
	"github.com/raftlock/raftlock/agent/link/linkpb"
	"github.com/raftlock/raftlock/agent/local/uplink"
	"github.com/raftlock/raftlock/internal/sleep"
)

const (
	// dialTimeout limits one attempt to connect to the leader. It doubles after each timeout, up to
	// dialTimeoutMax. Otherwise a busy leader would spend its time on handshakes that agents abandon.
	// A new connection takes four round trips, which can be 1.2 s. On a slower path, the link takes over
	// the connection of a question, and gets twice the time of its answer.
	dialTimeout    = 1500 * time.Millisecond
	dialTimeoutMax = 4 * time.Second
	// relinksMax caps the backoff of reconnects to a leader that answers no heartbeats. The
	// link may be hung, so the first reconnect comes after two thirds of a TTL. The leader
	// may also just be slow, and a reconnect discards answers in flight, so each further one waits
	// a third of a TTL longer.
	relinksMax = 10
	// A leader whose answers to heartbeats are late is only busy if it still claims to lead, and has sent something
	// else within busySilenceMax.
	busySilenceMax = 500 * time.Millisecond
)

// serveLink connects to the leader and serves the link until it ends. It returns an error only if
// connecting failed.
func (s *search) serveLink(ctx context.Context, to target) error {
	address, relay := link.SplitDetour(to.address)
	conn, welcome, err := s.dial(ctx, to)
	if err != nil {
		if hint := welcome.GetLeaderAddress(); errors.Is(err, link.ErrRefused) && hint != address {
			s.next = target{address: hint}
		}
		s.cfg.Log.Debug("cannot connect to leader", "to", to.address, "error", err)
		return err
	}
	s.noteUnreached("")
	s.cfg.Log.Info("connected to leader", "leader", welcome.ServerId, "term", welcome.Term)
	if s.cfg.Welcomed != nil {
		s.cfg.Welcomed(welcome)
	}
	if welcome.Term != s.term {
		s.term, s.relinks = welcome.Term, 0
	}
	leader := Leader{ServerID: welcome.ServerId, Address: address, Term: welcome.Term, Relay: relay}
	up := link.NewOutbox[*link.Up](conn)
	var both sync.WaitGroup
	both.Go(up.Run)
	live, end := context.WithCancel(ctx)
	defer end()
	out, later := newSender(up), target{}
	s.setLink(leader, out)
	defer s.setLink(Leader{}, nil)
	both.Go(func() { s.watchBeats(live, up, out) })
	both.Go(func() {
		if later = s.awaitSuccessor(live, out); later.address != "" {
			up.Close()
		}
	})
	var forgotten, direct bool
	both.Go(func() {
		if forgotten = s.awaitForgotten(live, conn, out, leader); forgotten {
			s.cfg.Log.Info("the link is silent, but the leader answers on another connection; reconnecting", "term", leader.Term)
			up.Close()
		}
	})
	hops := 1
	if welcome.ServerId == s.cfg.ServerID {
		hops = 0
	} else if relay != "" {
		hops = 2
		s.cfg.Log.Warn("the leader does not answer directly: taking a detour", "to", address, "through", relay)
		both.Go(func() {
			if direct = s.awaitDirectPath(live, leader); direct {
				s.cfg.Log.Info("the leader answers directly again; leaving the detour", "to", address)
				up.Close()
			}
		})
	}
	s.cfg.Parts.LinkUp(&uplink.Link{Sender: out, LeaderID: welcome.ServerId, Hops: hops})
	s.receive(conn, out, leader)
	s.cfg.Parts.LinkDown()
	if ctx.Err() == nil {
		s.cfg.Raft.LeaderLost(welcome.ServerId, address)
	}
	end()
	up.Close()
	both.Wait()
	switch {
	case later.address != "":
	case direct:
		later = target{address, leader.Term}
	case forgotten:
		later = target{to.address, leader.Term}
	}
	if later.term > s.next.term {
		s.next = later
	}
	if s.next.address != to.address {
		s.asker.forget(to.address) // a late answer would say that it still leads
	}
	return nil
}

// receive passes on the leader's frames until the link ends.
func (s *search) receive(conn link.UpConn, out *sender, leader Leader) {
	for frames, err := conn.Recv(); err == nil; frames, err = conn.Recv() {
		beat := out.received(frames)
		s.cfg.Parts.Receive(frames)
		if beat {
			s.informant.served(leader)
			sleep.Wake(out.beats)
		}
	}
}

// dial asks the agent at an address for a link.
func (s *search) dial(ctx context.Context, to target) (link.UpConn, *linkpb.Welcome, error) {
	s.links++
	hello := &linkpb.Hello{
		VersionMin: link.VersionMin, VersionMax: link.VersionMax, ClusterId: s.cfg.ClusterID(),
		Agent: s.cfg.Name, Incarnation: s.cfg.Incarnation, Link: s.links, Server: s.cfg.Server(), Relayed: link.IsDetour(to.address),
	}
	timeout := max(s.dialTimeout, dialTimeout, min(2*s.asker.pathTo(to.address).trip, dialTimeoutMax))
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	conn, welcome, err := s.cfg.Network.Dial(ctx, to.address, hello)
	s.dialTimeout = 0
	if err != nil && ctx.Err() != nil {
		s.dialTimeout = min(2*timeout, dialTimeoutMax)
	}
	return conn, welcome, err
}

// watchBeats closes the link when ctx ends, or when heartbeats stay unanswered and a poll finds a
// leader to reconnect to. Without such a leader the link stays open, because a partitioned leader
// may return before another is elected.
func (s *search) watchBeats(ctx context.Context, up *link.Outbox[*link.Up], out *sender) {
	defer up.Close()
	sessions := s.cfg.Sessions
	for tries := 0; ctx.Err() == nil; {
		if !sessions.LeaderSilent() {
			if sessions.LeaderAnswered() {
				s.relinks, s.silent = 0, 0
				s.noteUnreached("")
			}
			tries = 0
			// A new session with a shorter TTL shortens this timeout. It also triggers a heartbeat,
			// which wakes this loop to recompute the timeout.
			var due <-chan time.Time
			if out.awaitsBeat() {
				due = time.After(sessions.UntilLeaderSilent())
			}
			select {
			case <-out.beats:
			case <-due:
			case <-s.probes:
			case <-ctx.Done():
			}
			continue
		}
		p := s.ask(ctx)
		if ctx.Err() != nil {
			return
		}
		if busy := p.leader.term == s.term && out.silence() < busySilenceMax; sessions.LeaderSilent() && !busy {
			s.reportNoLeader(p)
		}
		if p.leader.term > s.term || (p.leader.term == s.term && s.relinkIsDue(p.leader, out)) {
			if p.leader.term == s.term {
				s.relinks = min(s.relinks+1, relinksMax)
			}
			s.cfg.Log.Info("the leader does not answer heartbeats; reconnecting", "term", s.term, "next", p.leader.term)
			s.next = p.leader
			return
		}
		if !p.partial {
			tries++
		}
		s.pause(ctx, s.delayAfter(p, tries))
	}
}

// relinkIsDue reports whether to replace the silent link with another to the same leader. A move onto or
// off a detour is due sooner, because the other path has just carried an answer.
func (s *search) relinkIsDue(to target, out *sender) bool {
	now := s.Leader().Path()
	moves := to.address != now && (link.IsDetour(to.address) || link.IsDetour(now))
	return s.cfg.Sessions.SilentThirds() >= 2+s.relinks || (moves && out.silence() >= time.Duration(1+s.relinks)*switchAfter)
}
