package gossip

import (
	"context"
	"hash/crc32"
	"math/rand/v2"
	"slices"
	"strings"
	"time"
)

// Each join transfers the whole pool. So many agents with the same targets take turns at dialling a missing one, at
// random, and its load does not grow with the pool.
//
// Danger: with --join-only=false, a seed that has lost its disk founds a second cluster unless somebody joins it
// within 3 s. The rate must stay high enough for that, whatever happens to the pool.
const (
	// smallPoolMax is the size up to which each agent dials for itself.
	smallPoolMax = 90
	// turnsPerSecond is how often a large pool dials a missing target. The chance that nobody does for 2.5 s is
	// exp(-2.5 * 7.5), which is less than one in a hundred million.
	turnsPerSecond = 7.5
	// turnsAtLoss is about how many agents also dial a target when they learn that it is gone. The turns reach
	// their full rate only when all have learned that, and the target may be back by then.
	turnsAtLoss = 16
)

// large reports whether agents of this pool may take turns. Those that are still looking for a cluster never do.
func (v *view) large() bool { return v.others+1 > smallPoolMax && !v.noCluster }

// diallers returns how many living agents, this one included, share its turns. An agent with other targets would
// leave its turns unused.
func (v *view) diallers() int { return v.others + 1 - v.otherJoinLists }

// takesTurns reports whether this agent leaves most of its dials to others.
func (v *view) takesTurns() bool { return v.large() && v.diallers() > smallPoolMax }

// checksumOf identifies a list of join targets, whatever its order. It is never 0.
func checksumOf(targets []string) uint32 {
	return max(crc32.ChecksumIEEE([]byte(strings.Join(slices.Sorted(slices.Values(targets)), ","))), 1)
}

// takeTurns joins a target's missing addresses whenever it is this agent's turn, until ctx ends. It resolves the
// name at each turn, so the pool finds a new address as quickly as an old one.
func (j *joiner) takeTurns(ctx context.Context, t target, random *rand.Rand) {
	for ctx.Err() == nil {
		v := j.pool.view.Load()
		var turn <-chan time.Time
		if v.takesTurns() {
			// An exponential delay has no memory, so drawing it again for each new view keeps the rate.
			seconds := random.ExpFloat64() * float64(v.diallers()) / turnsPerSecond
			turn = time.After(time.Duration(seconds * float64(time.Second)))
		}
		select {
		case <-turn:
			l, unresolved := j.resolveTarget(ctx, t)
			_ = j.attempt(ctx, t, l, unresolved, random) // follow reports the state of the target
		case <-v.changed:
		case <-ctx.Done():
		}
	}
}

// dialsOutOfTurn reports whether this agent dials a target now, instead of leaving it to the pool's turns. lost is
// true if the target was a member until a moment ago.
func (j *joiner) dialsOutOfTurn(l targetAddresses, lost bool, random *rand.Rand) bool {
	v := j.pool.view.Load()
	switch {
	case !v.takesTurns():
		return true
	case j.pool.probesFail():
		// The pool may be far smaller than the view says: gossip needs hours to find thousands of agents dead.
		return true
	case v.runsRaft:
		// Voters and standbys are few, and a recovery relies on what they know about foreign targets.
		return true
	case slices.ContainsFunc(l.missing, j.knowsForeignTarget):
		// The status would forget it otherwise. Such a dial ends before the transfer.
		return true
	}
	return lost && random.IntN(v.diallers()) < turnsAtLoss
}
