package consensus

import (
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
)

// Far reports whether a majority of the voters is so far away that requests should not wait for
// each other's round trips. It goes by the confirm rounds, which wait for no disk.
func (l *Leadership) Far() bool { return l.distance.roundTrip() >= farFrom }

// leadsFar reports whether this node leads voters that are far away.
func (n *Node) leadsFar() bool {
	l := n.current.Load()
	return l != nil && l.Far()
}
