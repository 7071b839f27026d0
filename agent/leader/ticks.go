package leader

import (
	"time"

	"github.com/raftlock/raftlock/consensus"
	"github.com/raftlock/raftlock/fsm"
	"github.com/raftlock/raftlock/fsm/command"
)

// tickInterval is the time from one tick being due to the next.
const tickInterval = command.TickNanos * time.Nanosecond

// ticker schedules the ticks of one leadership. The next leader relies on two rules (design section
// 5). A tick is due at least tickInterval after the previous one was due, or after the leadership
// began. And it is never due before the previous one was applied.
//
// The interval does not count from the commit, because the latencies of all commits would add up: a
// day has 43,200 ticks.
type ticker struct {
	allowed bool // the cluster version supports ticks
	pending bool // a tick was proposed, and is not applied yet
	due     time.Duration
}

// logTick proposes a tick if one is due and the state needs it. It returns the time until the
// next one is due, or atMost.
func (l *Leader) logTick(atMost time.Duration) time.Duration {
	var allowed, needed bool
	l.replica.Inspect(func(s *fsm.State) { allowed, needed = s.Version() >= command.VersionTicks, s.NeedsTicks() })
	l.mu.Lock()
	defer l.mu.Unlock()
	l.ticker.allowed = allowed
	if !needed || l.ticker.pending {
		return atMost
	}
	if left := l.ticker.due - l.clock(); left > 0 {
		return min(atMost, left)
	}
	tick := &command.Command{Kind: &command.Command_Tick{Tick: &command.Tick{}}}
	err := l.leadership.Propose(consensus.Proposal{Command: tick, Vital: true, NeverDeferred: true, Done: l.tickDone})
	l.ticker.pending = err == nil
	return atMost
}

// tickDone schedules the next tick. A tick that failed may be in the log, so it counts too.
func (l *Leader) tickDone(*command.Result, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.ticker.pending = false
	l.ticker.due = max(l.ticker.due+tickInterval, l.clock())
}
