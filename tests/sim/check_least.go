package sim

import (
	"fmt"
	"time"

	"github.com/raftlock/raftlock/fsm"
	"github.com/raftlock/raftlock/fsm/command"
	"github.com/raftlock/raftlock/tests/helpers/lockmodel"
)

// leastCheck checks that a minimum time lasts as long as its holder asked for, although leaders
// change. The log says when a part of it is over, and that must not be too early.
type leastCheck struct {
	begun map[uint64]begunHold // by token
	// off switches it off: clocks are out of bounds, so the leader's measurements are meaningless.
	off bool
}

// begunHold is a hold with a minimum time, and when that began.
type begunHold struct {
	at, least time.Duration
}

func (c *leastCheck) name() string { return "least" }

func (c *leastCheck) see(at time.Duration, o any) string {
	e, is := o.(*committed)
	if !is || e.outcome.Void {
		return ""
	}
	for _, x := range e.changes {
		if x.Became == lockmodel.Held && x.Minimum > 0 {
			c.begun[x.Token] = begunHold{at, x.Minimum}
		}
	}
	for i, cmd := range e.entry.GetCommands() {
		r := e.outcome.Results[i]
		if r.Code != command.Code_CODE_OK {
			continue
		}
		if k := cmd.GetSetMinimum(); k != nil {
			c.begun[r.Standings[0].Token] = begunHold{at, time.Duration(k.LeastNanos)}
		}
		// An owner that asks again can add a minimum time to its hold.
		least := command.TermsOf(cmd).GetLeastNanos()
		for _, event := range e.outcome.Events[i] {
			if event.Kind == fsm.EventTimed && event.LeastNanos == least {
				c.begun[event.Token] = begunHold{at, time.Duration(least)}
			}
		}
		k, _ := command.ElapseOf(cmd)
		if k == nil || c.off {
			continue
		}
		x := c.begun[k.Token]
		// A leader's clock may be fast by 1%.
		if wants := x.least * time.Duration(k.Tenths) / 10 * 99 / 100; at-x.at < wants {
			return fmt.Sprintf("%d tenths of the minimum time of %s, %v, are over after %v", k.Tenths, k.Lock, x.least, at-x.at)
		}
	}
	return ""
}
