package raftlock

import "slices"

// ackAboveMax limits how many out-of-order sequence numbers (acks.above) one request acknowledges.
// The rest are acknowledged later, as the gaps below them are filled.
const ackAboveMax = 1024

// acks holds the sequence numbers that were answered: all up to mark, and those in above.
type acks struct {
	mark  uint64
	above []uint64 // ascending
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
	a.above = slices.Delete(a.above, 0, n)
}

// forMessage returns the acknowledgements for one request. The caller may keep the slice.
func (a *acks) forMessage() (uint64, []uint64) {
	return a.mark, slices.Clone(a.above[:min(len(a.above), ackAboveMax)])
}
