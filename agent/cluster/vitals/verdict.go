package vitals

import (
	"github.com/raftlock/raftlock/agent/link/linkpb"
)

// Verdict says what is wrong with a member's host. The fields are those of linkpb.RaftServer.
type Verdict struct{ Slow, SlowWrites, NoRoom bool }

// Judge compares a member's report with those of all members, and with the size of the state. last is
// the previous verdict on it. A fault ends only a quarter below the limit at which it begins, so that a
// host at the limit does not flap.
func Judge(servers []*linkpb.RaftServer, m *linkpb.RaftServer, stateBytes int64, last Verdict) (v Verdict) {
	worst := withMargin(delay(m.Vitals), last.Slow)
	v.Slow = worst > alwaysSlowAbove || fasterThan(servers, worst) != nil
	v.NoRoom = StateMaxOf(m) <= withMargin(stateBytes, last.NoRoom) && stateBytes < StateMax(servers)
	v.SlowWrites = last.SlowWrites // a restarted agent needs some seconds to measure its disk
	if write := m.WriteDelay(); write > 0 {
		v.SlowWrites = v.Slow && withMargin(write, last.SlowWrites) > linkpb.WriteMax
	}
	return v
}

func withMargin[T ~int64](value T, wasOver bool) T {
	if wasOver {
		return value + value/3
	}
	return value
}
