package route

import (
	"context"
	"maps"
	"math/rand/v2"
	"slices"
	"time"
)

// If the leader sends nothing for suspectAfter although answers are awaited, another one may lead by
// now. Most often the leader is only slow. So an agent asks no more than suspectAsked voters at once, and
// pauses as after suspectTries failed tries to find a leader.
const (
	suspectAfter = 250 * time.Millisecond
	suspectAsked = 2
	suspectTries = 10
)

// awaitSuccessor returns the leader of a later term than that of the present link, as soon as this
// leader is silent and voters know of the other one. It returns the zero value when ctx ends.
//
// A server says that it leads only when a majority has stored an entry of its term. Meanwhile the
// link stays, because the old leader may answer again.
func (s *search) awaitSuccessor(ctx context.Context, out *sender) (next target) {
	for due := out.silent.C; next.address == ""; {
		select {
		case <-due:
		case <-ctx.Done():
			return target{}
		}
		if out.silence() < suspectAfter {
			due = out.silent.C
			continue
		}
		wait := s.retryDelay(suspectTries)
		asking, cancel := context.WithTimeout(ctx, suspectAfter)
		next = s.findLeader(asking, s.SomeVoters(), 1, s.term).leader
		cancel()
		due = time.After(wait)
	}
	return next
}

// SomeVoters returns the addresses of suspectAsked agents that have said that they are Raft members,
// without that of the present leader.
func (r *Router) SomeVoters() []string {
	r.mu.Lock()
	members, linked := slices.Collect(maps.Keys(r.members)), r.leader.ServerID
	r.mu.Unlock()
	rand.Shuffle(len(members), func(i, j int) { members[i], members[j] = members[j], members[i] })
	var out []string
	for _, id := range members {
		if address, ok := r.cfg.Gossip.Address(id); ok && id != linked && len(out) < suspectAsked {
			out = append(out, address)
		}
	}
	return out
}
