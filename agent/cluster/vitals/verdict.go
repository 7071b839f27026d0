package vitals

import (
	"slices"
	"time"

	"github.com/raftlock/raftlock/link/linkpb"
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
	if write := writeDelay(m); write > 0 {
		v.SlowWrites = v.Slow && slowerThanUsual(servers, withMargin(write, last.SlowWrites))
	}
	return v
}

func withMargin[T ~int64](value T, wasOver bool) T {
	if wasOver {
		return value + value/3
	}
	return value
}

// writeDelay returns 0 if the member has not measured its disk.
func writeDelay(m *linkpb.RaftServer) time.Duration {
	return time.Duration(min(m.Vitals.GetDiskDelayNanos(), uint64(time.Hour)))
}

// slowerThanUsual reports whether a write takes too long for an election, and the voters show that
// this is not normal here: it takes twice as long as on most of them, or slowFactor times as long as on one.
func slowerThanUsual(servers []*linkpb.RaftServer, write time.Duration) bool {
	var all []time.Duration
	for _, m := range servers {
		if m.Voter && writeDelay(m) > 0 {
			all = append(all, writeDelay(m))
		}
	}
	if write <= linkpb.WriteMax || len(all) == 0 {
		return false
	}
	slices.Sort(all)
	return write > 2*all[len(all)/2] || write > slowFactor*all[0]
}
