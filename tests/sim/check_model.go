package sim

import (
	"fmt"
	"time"

	"github.com/raftlock/raftlock/tests/helpers/lockmodel"
)

// modelCheck checks that the invariants I1 to I8 (design section 4) are true on every
// replica after every command. It does so in three ways:
//
//   - fsm.State.Check walks through a state and finds what is wrong in that state alone.
//   - The model follows the log beside the replicas, and finds wrong answers and events.
//   - Replicas that have applied the same entries must have the same state.
type modelCheck struct {
	model  *lockmodel.Model
	every  uint64 // states are walked through after every so many entries
	states map[uint64]stateAt
}

// stateAt is the state after an index, as the first replica that reached it had it.
type stateAt struct {
	host *Host
	hash uint64
}

// walkShare saves time. The first replica to reach an index walks through its state. For
// the other replicas the hash is compared, and only one in walkShare states is walked
// through.
const walkShare = 8

func newModelCheck() *modelCheck {
	return &modelCheck{model: lockmodel.New(), every: 1, states: map[uint64]stateAt{}}
}

func (c *modelCheck) name() string { return "model" }

func (c *modelCheck) see(_ time.Duration, o any) string {
	switch o := o.(type) {
	case *committed:
		if o.state != nil {
			c.model.FollowRecovery(o.state)
		}
		var err error
		if o.changes, err = c.model.Follow(o.term, o.entry, o.outcome); err != nil {
			return fmt.Sprintf("index %d: %v", o.index, err)
		}
	case applied:
		first, seen := c.states[o.index]
		if !seen {
			c.states[o.index] = stateAt{o.host, o.hash}
		}
		if seen && first.hash != o.hash {
			return fmt.Sprintf("replicas differ at index %d: %s has state %x, %s has %x", o.index, first.host, first.hash, o.host, o.hash)
		}
		walks := !seen || (uint64(o.host.index)+o.index/c.every)%walkShare == 0
		if o.state == nil || o.index%c.every != 0 || !walks {
			return ""
		}
		if err := o.state.Check(); err != nil {
			return fmt.Sprintf("%s at index %d: %v", o.host, o.index, err)
		}
	}
	return ""
}
