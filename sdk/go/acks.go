package raftlock

import "slices"

const (
	// ackAboveMax limits how many out-of-order sequence numbers (acks.above) one request acknowledges.
	// The rest are acknowledged later, as the gaps below them are filled.
	ackAboveMax = 4096
	// A long list is costly, so acquires, releases and cancels carry it only once in len(above)/listShare
	// requests, and at least once in unlistedMax.
	listShare   = 16
	unlistedMax = 64
)

// acks holds the sequence numbers that were answered: all up to mark, and those in above.
type acks struct {
	mark  uint64
	above []uint64 // ascending
	// unlisted counts the requests since the last one that carried above.
	unlisted int
}

// add acknowledges seq: its answer is no longer needed. It is idempotent.
func (a *acks) add(seq uint64) {
	if seq <= a.mark {
		return
	}
	at, found := slices.BinarySearch(a.above, seq)
	if found {
		return
	}
	a.above = slices.Insert(a.above, at, seq)
	n := 0
	for n < len(a.above) && a.above[n] == a.mark+1 {
		a.mark++
		n++
	}
	a.above = a.above[n:]
}

// forMessage returns the acknowledgements for one request. The caller may keep the slice.
func (a *acks) forMessage(frequent bool) (uint64, []uint64) {
	a.unlisted++
	if frequent && a.unlisted < min(len(a.above)/listShare, unlistedMax) {
		return a.mark, nil
	}
	a.unlisted = 0
	return a.mark, slices.Clone(a.above[:min(len(a.above), ackAboveMax)])
}
