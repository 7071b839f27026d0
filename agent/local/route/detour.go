package route

import (
	"context"
	"time"

	"github.com/raftlock/raftlock/agent/link"
	"github.com/raftlock/raftlock/agent/link/linkpb"
	"github.com/raftlock/raftlock/internal/sleep"
)

// If only the path from this agent to the leader is broken, its link takes a detour through another
// server, the relay (decision 0034). A server offers that in its answer to a poll. The poll then asks
// the leader through it, beside the direct question, and the link takes the path that has answered.
const (
	// headStart is how long the direct path is tried alone. In a large cluster, a new leader is busy with
	// handshakes, and detours would add to them. So the time grows with each agent, up to headStartMax.
	headStart         = 400 * time.Millisecond
	headStartPerAgent = 4 * time.Millisecond
	headStartMax      = 2 * time.Second
	// heardAfter is how much longer than this agent a relay must have heard the leader. It allows for the last
	// frames in flight, so a leader that is dead or paused causes no detours.
	heardAfter = 400 * time.Millisecond
	// relayEvery is how often one more relay is tried.
	relayEvery = time.Second
	// switchAfter is how long a link must be silent before it moves to another path that works.
	switchAfter = time.Second
	// On a detour, the direct path is tried every directEvery. The link returns to it after directAnswers
	// answers in a row, each within that time. If the path then fails again within flapsWithin, the number
	// doubles, up to directAnswersMax.
	directEvery      = time.Second
	directAnswers    = 3
	directAnswersMax = 24
	flapsWithin      = 30 * time.Second
)

// RelayOffer returns this agent's offer to relay connections to the leader. It is nil unless this is a
// Raft member with a direct link to another agent.
func (r *Router) RelayOffer() *linkpb.RelayOffer {
	leader, out := r.link()
	if !r.cfg.Detours || out == nil || leader.Relay != "" || leader.ServerID == r.cfg.ServerID || !r.cfg.Raft.Runs() {
		return nil
	}
	return &linkpb.RelayOffer{LeaderAddress: leader.Address, Term: leader.Term, HeardAgoNanos: uint64(time.Since(out.lastHeard()))}
}

// detourToTry returns the detour that a server has offered, or "" if it is not needed. A detour that is new
// also has to wait for its turn (relayEvery), and uses that up.
func (r *Router) detourToTry(relay string, from reply) string {
	offer := from.GetTerm().GetRelay()
	askedSince := r.asker.pathTo(offer.LeaderAddress).unansweredSince
	if !r.cfg.Detours || askedSince.IsZero() || !r.headStartIsOver(time.Since(askedSince)) || r.informant.forbidsDetour(offer.Term) {
		return ""
	}
	missedSince := askedSince
	if leader, out := r.link(); out != nil && leader.Address == offer.LeaderAddress {
		missedSince = time.Now().Add(-out.silence())
	}
	// The relay has measured after the question was sent, so it has heard the leader at this time or later.
	heardAt := from.sent.Add(-time.Duration(min(offer.HeardAgoNanos, uint64(time.Hour))))
	if heardAt.Sub(missedSince) < heardAfter {
		return ""
	}
	detour := link.Detour(offer.LeaderAddress, relay)
	if isNew := r.asker.pathTo(detour).askedAt.IsZero(); isNew && !r.newRelays.Allow() {
		return ""
	}
	return detour
}

// headStartIsOver compares twice, so that an ordinary poll does not copy the list of all agents.
func (r *Router) headStartIsOver(waited time.Duration) bool {
	return waited >= headStart && waited >= min(headStart+time.Duration(len(r.cfg.Gossip.Agents()))*headStartPerAgent, headStartMax)
}

// awaitDirectPath returns true as soon as the leader answers reliably without a detour, and false when ctx ends.
func (s *search) awaitDirectPath(ctx context.Context, leader Leader) bool {
	needed := directAnswers
	if time.Since(s.returnedAt) < flapsWithin {
		needed = min(2*s.answersNeeded, directAnswersMax)
	}
	for answers := 0; answers < needed; {
		if sleep.For(ctx, directEvery); ctx.Err() != nil {
			return false
		}
		answers++
		if a := s.asker.await(ctx, leader.Address, directEvery); a.GetServerId() != leader.ServerID || a.arrived.Sub(a.sent) > directEvery {
			answers = 0
		}
	}
	s.returnedAt, s.answersNeeded = time.Now(), needed
	return true
}

// DirectPathFails reports whether the leader has left the latest direct question unanswered for directEvery.
func (r *Router) DirectPathFails() bool {
	since := r.asker.pathTo(r.Leader().Address).unansweredSince
	return !since.IsZero() && time.Since(since) >= directEvery
}
