package sim

import (
	"fmt"
	"time"

	"github.com/raftlock/raftlock/fsm"
	"github.com/raftlock/raftlock/fsm/command"
)

// tokenCheck checks that each grant has a higher token than all grants before it (I2). Those
// who share a lock have the token of the first one.
// This is true for the cluster's whole life: across snapshots, restores and restarts, and
// for locks that were deleted and created again. It reads the state's own changes, not the model's.
type tokenCheck struct {
	last   uint64
	newest map[string]uint64 // by lock
}

func (c *tokenCheck) name() string { return "tokens" }

func (c *tokenCheck) see(_ time.Duration, o any) string {
	e, is := o.(*committed)
	if !is {
		return ""
	}
	for _, x := range e.outcome.Changes {
		joins := x.Mode == command.Mode_MODE_SHARED && x.Token == c.newest[x.Lock]
		if x.Kind != fsm.ChangeTaken && x.Kind != fsm.ChangeConverted || joins {
			continue
		}
		if x.Token <= c.last {
			return fmt.Sprintf("%s is granted with token %d, after a grant with token %d", x.Lock, x.Token, c.last)
		}
		c.last, c.newest[x.Lock] = x.Token, x.Token
	}
	return ""
}
