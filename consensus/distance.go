package consensus

import (
	"slices"
	"sync"
	"time"
)

// This file has the measure of distance. Load delays answers as distance does, so it is kept out twice:
//
//   - A round trip is the fastest of the latest answers. That ignores a host that is busy most of the time,
//     and follows one that has moved.
//   - An election waits only for voters that are about as near as the majority that it needs. That ignores
//     a host that is busy all the time, or silent, unless nobody can be elected without it.
//
// The kernel's round trips would show no load at all, but they end at the nearest proxy.

const (
	// tripsKept is how many answers in a row must be slow before a round trip grows.
	tripsKept = 8
	// outlierFrom is how many times as far as the nearest majority a voter must be, to be left out. That
	// majority has voted before such a voter can compete.
	outlierFrom = 3
)

// distance has the times of the latest answers, from one voter or from a majority.
type distance struct {
	mu    sync.Mutex // guards the rest
	trips [tripsKept]time.Duration
	added uint64
}

// add records how long an answer took, and returns the fastest of the latest.
func (d *distance) add(took time.Duration) time.Duration {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.trips[d.added%tripsKept] = took
	d.added++
	return slices.Min(d.trips[:min(d.added, tripsKept)])
}

// roundTrip returns the fastest of the latest answers, or 0 until tripsKept are recorded.
func (d *distance) roundTrip() time.Duration {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.Min(d.trips[:])
}

// tripMax is the longest round trip that timeouts allow for. With a longer one, no election could succeed.
func (n *Node) tripMax() time.Duration { return n.cfg.ElectionTimeout / 2 }

// tripTo returns the round trip that a wait for one voter has to allow for, or 0 if it is near.
func (n *Node) tripTo(id ServerID) time.Duration { return min(n.Peer(id).RoundTrip, n.tripMax()) }

// farthest is like tripTo, for a wait that concerns every voter, however slow.
func (n *Node) farthest() (trip time.Duration) {
	for _, p := range n.peers.except("") {
		trip = max(trip, p.RoundTrip)
	}
	return min(trip, n.tripMax())
}

// electionTrip is like tripTo, for the election that replaces a leader.
func (n *Node) electionTrip(leader ServerID) time.Duration {
	votes := (len(n.peers.except("")) + 1) / 2 // besides this server's own
	return tripForVotes(n.peers.except(leader), votes, n.tripMax())
}

// tripForVotes returns the longest round trip to those voters that matter if this many of them must vote.
// Silent voters matter only if the others are too few.
func tripForVotes(voters []Peer, votes int, most time.Duration) time.Duration {
	answering := slices.DeleteFunc(slices.Clone(voters), func(p Peer) bool { return !p.Answered || p.Missed > 0 })
	if len(answering) >= votes {
		voters = answering
	}
	trips := []time.Duration{0} // to this server
	for _, p := range voters {
		trips = append(trips, p.RoundTrip)
	}
	slices.Sort(trips)
	needed := trips[min(votes, len(voters))]
	if needed >= most {
		return most
	}
	return slices.Max(slices.DeleteFunc(trips, func(trip time.Duration) bool { return trip > min(outlierFrom*needed, most) }))
}
