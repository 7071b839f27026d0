package recovery

import (
	"cmp"
	"slices"
	"time"

	"github.com/raftlock/raftlock/fsm"
)

// leasesNamedMax is how many long leases a report names.
const leasesNamedMax = 10

// Lease is a lease that makes a recovery wait longer than usual.
type Lease struct {
	// Lock is empty if Owner holds nothing in this agent's copy of the state. Both are empty if only
	// Agent knows of the lease.
	Lock, Owner, Agent string
	TTL                time.Duration
}

// nameLongLeases sets LongLeases and MoreLongLeases.
func (r *Report) nameLongLeases(state *fsm.State) {
	var all []Lease
	if r.longestTTL > max(usualTTL, time.Duration(state.LongestTTL())) {
		all = append(all, Lease{Agent: r.longestTTLAt, TTL: r.longestTTL})
	}
	state.Sessions(func(s fsm.SessionInfo) bool {
		lease := Lease{Owner: cmp.Or(s.Owner, s.Identity), Agent: s.Agent, TTL: time.Duration(s.TTLNanos)}
		switch {
		case lease.TTL <= usualTTL:
		case s.Holds == 0:
			all = append(all, lease)
		default:
			state.LocksOf(s.ID, func(lock string) {
				lease.Lock = lock
				all = append(all, lease)
			})
		}
		return true
	})
	slices.SortFunc(all, func(a, b Lease) int {
		return cmp.Or(cmp.Compare(b.TTL, a.TTL), cmp.Compare(a.Lock, b.Lock), cmp.Compare(a.Owner, b.Owner))
	})
	r.LongLeases = all[:min(len(all), leasesNamedMax)]
	r.MoreLongLeases = len(all) - len(r.LongLeases)
}
