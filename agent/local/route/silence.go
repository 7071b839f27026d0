package route

import (
	"context"
	"maps"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/raftlock/raftlock/internal/sleep"
)

// If the leader sends nothing for suspectAfter while answers are outstanding, it may have been
// replaced. Usually it is only slow, so the agent polls just suspectAsked voters at a time, with
// the backoff that follows slowAfter failed attempts.
const (
	suspectAfter = 250 * time.Millisecond
	suspectAsked = 2
)

// awaitSuccessor returns a leader with a higher term, as soon as the current one is silent and a
// voter knows its successor. It returns the zero value when ctx ends.
//
// A server claims to lead only after a majority has voted for it. Until then the
// link stays open, because the old leader may answer again.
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
		sleep.Wake(out.suspected)
		p := s.askInformant(ctx, s.term)
		if p == nil {
			p = s.findLeader(ctx, s.SomeVoters(), 1, s.term)
		}
		next, due = p.leader, time.After(s.delayAfter(p, slowAfter))
	}
	return next
}

// SomeVoters returns the addresses of up to suspectAsked random Raft members, excluding the current
// leader.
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
