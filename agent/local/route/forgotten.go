package route

import (
	"context"
	"sync"
	"time"

	"github.com/raftlock/raftlock/agent/link"
	"github.com/raftlock/raftlock/agent/link/linkpb"
	"github.com/raftlock/raftlock/internal/sleep"
)

// A NAT or a firewall can forget the link's connection and tell neither end. A slow leader is silent
// too, but a new link would only add to its load. So the router compares two connections: the link
// counts as forgotten if the leader answers promptly on another one, while a ping on the link stays
// unanswered.
const (
	// pingAfter is how long the link must be silent before it is pinged, and how long the ping must
	// stay unanswered before the leader is asked on another connection.
	pingAfter = 500 * time.Millisecond
	// promptAnswer is how soon the leader must answer on the other connection at first. Later tries,
	// and all on a path that is known to be slow, get as much time as a poll's questions.
	promptAnswer = 250 * time.Millisecond
	// pingGrace is how long the ping gets after that answer. A leader that wakes from a pause answers
	// both at about the same time.
	pingGrace = 100 * time.Millisecond
	// forgottenEvery is how often a link may be replaced in this way. Repeats wait for watchBeats.
	forgottenEvery = 10 * time.Second
)

// awaitForgotten returns true as soon as the link's connection is found to be forgotten, and false
// when ctx ends.
func (s *search) awaitForgotten(ctx context.Context, conn link.UpConn, out *sender, leader Leader) bool {
	sleep.For(ctx, time.Until(s.forgottenAt.Add(forgottenEvery)))
	for {
		select {
		case <-out.suspected:
		case <-ctx.Done():
			return false
		}
		sleep.For(ctx, pingAfter-out.silence())
		// A link that has never worked would not work the next time either.
		if out.silence() < pingAfter || !s.cfg.Sessions.LeaderAnswered() {
			continue
		}
		if s.answersOnlyElsewhere(ctx, conn, out, leader) {
			s.forgottenAt = time.Now()
			return true
		}
		sleep.For(ctx, pingAfter)
	}
}

// answersOnlyElsewhere pings the link, and reports whether the leader answers another connection
// first. It returns false once the link shows any sign of life.
func (s *search) answersOnlyElsewhere(ctx context.Context, conn link.UpConn, out *sender, leader Leader) bool {
	unanswered, end := context.WithCancel(ctx)
	var ping sync.WaitGroup
	defer ping.Wait()
	defer end()
	ping.Go(func() {
		conn.Ping(unanswered)
		end()
	})
	began := time.Now()
	silentFor := func(d time.Duration) bool {
		sleep.For(unanswered, d)
		return unanswered.Err() == nil && out.silence() >= time.Since(began)
	}
	for tries, wait := 0, pingAfter; silentFor(wait); tries++ {
		var a *linkpb.Answer
		if tries == 0 && s.asker.pathTo(leader.Path()).trip < promptAnswer {
			asking, cancel := context.WithTimeout(unanswered, promptAnswer)
			a, _ = s.askWhoLeads(asking, leader.Path())
			cancel()
		} else if r := s.asker.ask(unanswered, leader.Path()); r.sent.After(began) {
			a = r.Answer
		}
		if a.GetServerId() == leader.ServerID && a.GetTerm().GetLeading() {
			return silentFor(pingGrace)
		}
		// The other connection may have been forgotten too. Its timeout has replaced it.
		wait = s.retryDelay(tries)
	}
	return false
}
