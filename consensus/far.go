package consensus

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/raftlock/raftlock/consensus/hraft"
)

// A request that arrives during a round waits for the next one, which can cost it a whole round trip.
// So if the voters are far apart, rounds overlap: those that confirm (confirm.go), and those that
// commit (flight.go). Among near voters that only costs CPU time (decision 0028).

const (
	// farFrom is the round trip to a majority of the voters from which rounds overlap.
	farFrom = 10 * time.Millisecond
	// overlapMax is how many rounds of one kind can run at a time.
	overlapMax = hraft.AppendsMax
	// gapMin is the shortest time between the starts of two rounds that overlap.
	gapMin = 5 * time.Millisecond
	// tripsKept is how many confirm rounds in a row must be slow before the voters count as far.
	tripsKept = 8
)

// distance measures the network's round trip to a majority of the voters. It uses confirm rounds,
// because they wait for no disk. The fastest of them has waited least for a CPU.
type distance struct {
	least atomic.Int64 // of trips

	mu    sync.Mutex // guards the rest
	trips [tripsKept]time.Duration
	next  int
}

// add records how long a successful confirm round took.
func (d *distance) add(took time.Duration) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.trips[d.next] = took
	d.next = (d.next + 1) % tripsKept
	d.least.Store(int64(slices.Min(d.trips[:])))
}

// roundTrip returns 0 until tripsKept rounds are recorded.
func (d *distance) roundTrip() time.Duration { return time.Duration(d.least.Load()) }

// Far reports whether a majority of the voters is so far away that requests should not wait for
// each other's round trips.
func (l *Leadership) Far() bool { return l.distance.roundTrip() >= farFrom }

// leadsFar reports whether this node leads voters that are far away.
func (n *Node) leadsFar() bool {
	l := n.current.Load()
	return l != nil && l.Far()
}
