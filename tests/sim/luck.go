package sim

import (
	"math/rand/v2"
	"sync"

	"github.com/raftlock/raftlock/fsm/command"
)

// luck keeps the rare chance out of a run that two jumps of the tokens meet, so that forkCheck need not excuse it.
// Jumps that do not draw their amounts here still meet.
type luck struct {
	mu    sync.Mutex
	taken map[uint64]bool // where jumps may have ended, in seconds
}

// random returns the consensus.Config.Random of one incarnation. token returns its replica's token counter.
func (l *luck) random(h *Host, rng *rand.Rand, token func() uint64) func(uint64) uint64 {
	return func(n uint64) uint64 {
		// A jump adds one draw to the clock and one to its least end, and takes the larger sum. So no draw may lead
		// from either to a second that is taken. For a leap of the term that is meaningless, and harmless.
		clock, least := uint64(h.Wall().Unix()), (token()+command.TokenJump)>>21+1
		l.mu.Lock()
		defer l.mu.Unlock()
		if l.taken == nil {
			l.taken = make(map[uint64]bool)
		}
		r := rng.Uint64N(n)
		for tries := uint64(0); tries < n && (l.taken[clock+r] || l.taken[least+r]); tries++ {
			r = (r + 1) % n
		}
		l.taken[clock+r], l.taken[least+r] = true, true
		return r
	}
}
