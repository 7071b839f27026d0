package raftlock

import "slices"

// ackAboveMax is how many sequence numbers above the mark one request can acknowledge. The rest are
// acknowledged when the mark has advanced.
const ackAboveMax = 1024

// acks holds the sequence numbers that were answered: all up to mark, and those in above.
type acks struct {
	mark  uint64
	above []uint64 // ascending
}

// add notes that no answer to seq is needed any more. Adding it twice is harmless.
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
