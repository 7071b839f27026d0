package backup

import (
	"cmp"
	"slices"
	"time"

	"github.com/raftlock/raftlock/fsm"
	"github.com/raftlock/raftlock/fsm/command"
)

// Returning is a hold that a restore brings back. The sharers of a lock count as one, because they have one token.
// Both times count from the start of the restored cluster, and the lock stays taken until both have passed.
type Returning struct {
	Lock  string
	Token uint64
	// Lease is the TTL, which begins again. It is 0 if the holder has left.
	Lease time.Duration
	// Minimum is what was left of the minimum time when the backup was saved.
	Minimum time.Duration
}

// Left returns for how long the lock stays taken, unless its holder renews it.
func (r Returning) Left() time.Duration { return max(r.Lease, r.Minimum) }

// returning lists the holds of a state, the longest first.
func returning(s *fsm.State) (all []Returning) {
	type hold struct {
		lock  string
		token uint64
	}
	minimums := make(map[hold]time.Duration)
	s.Timed(func(t fsm.TimedHold) bool {
		least := time.Duration(t.LeastNanos)
		minimums[hold{t.Lock, t.Token}] = max(least-time.Duration(t.Tenths)*least/command.TenthsAll-time.Duration(t.MoreNanos), 0)
		return true
	})
	view := s.View()
	for l := range locksOf(view) {
		leases := make(map[uint64]time.Duration) // by token
		for _, h := range append(slices.Clip(l.HeldBy), l.Holder) {
			var session fsm.SessionInfo
			if len(h.Session) > 0 {
				session, _ = view.Session(fsm.ID(h.Session))
			}
			leases[h.Token] = max(leases[h.Token], time.Duration(session.TTLNanos))
		}
		for token, lease := range leases {
			all = append(all, Returning{Lock: l.Lock, Token: token, Lease: lease, Minimum: minimums[hold{l.Lock, token}]})
		}
	}
	slices.SortFunc(all, func(a, b Returning) int {
		return cmp.Or(cmp.Compare(b.Left(), a.Left()), cmp.Compare(a.Lock, b.Lock), cmp.Compare(a.Token, b.Token))
	})
	return all
}
