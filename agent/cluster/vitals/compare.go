package vitals

import (
	"math"
	"slices"
	"time"

	"github.com/raftlock/raftlock/agent/link/linkpb"
)

// This file compares the members' reports. A member without one (a silent or starting one) is
// neither slow nor faster than another, and has room for any state.

const (
	// slowAbove is the delay above which a host can count as slow.
	slowAbove = 100 * time.Millisecond
	// slowFactor is how many times another voter's delay that has to be.
	slowFactor = 5
	// alwaysSlowAbove is the delay above which an operator is told, however slow the others are.
	alwaysSlowAbove = 500 * time.Millisecond
)

func delay(v *linkpb.Vitals) time.Duration {
	return time.Duration(min(max(v.GetDiskDelayNanos(), v.GetCpuDelayNanos()), uint64(time.Hour)))
}

func quorum(servers []*linkpb.RaftServer) int {
	voters := 0
	for _, m := range servers {
		if m.Voter {
			voters++
		}
	}
	return voters/2 + 1
}

// Faster returns the voters that are much faster than a slow member. It returns
// nil if the member is not slow, or if those voters are no quorum: each commit would then wait for a
// slow host, whoever leads.
func Faster(servers []*linkpb.RaftServer, than *linkpb.RaftServer) []*linkpb.RaftServer {
	return fasterThan(servers, delay(than.Vitals))
}

func fasterThan(servers []*linkpb.RaftServer, slow time.Duration) (faster []*linkpb.RaftServer) {
	if slow <= slowAbove {
		return nil
	}
	for _, m := range servers {
		if m.Voter && !m.Silent && m.Vitals != nil && slowFactor*delay(m.Vitals) < slow {
			faster = append(faster, m)
		}
	}
	if len(faster) < quorum(servers) {
		return nil
	}
	return faster
}

// Unlimited is the result of StateMax if no limit is known.
const Unlimited = math.MaxInt64

// StateMaxOf returns the size of the largest state for which a member has room.
func StateMaxOf(m *linkpb.RaftServer) int64 {
	if m.Vitals == nil || m.Vitals.StateMaxBytes == nil {
		return Unlimited
	}
	return int64(min(*m.Vitals.StateMaxBytes, Unlimited))
}

// DiskFault returns the error of a voter whose disk refuses writes, or "".
func DiskFault(servers []*linkpb.RaftServer) string {
	for _, m := range servers {
		if fault := m.GetVitals().GetDiskFault(); fault != "" && m.Voter && !m.Silent {
			return fault
		}
	}
	return ""
}

// StateMax returns the size of the largest state for which a quorum of the voters has room. Silent
// voters do not count, because the others have to commit without them.
func StateMax(servers []*linkpb.RaftServer) int64 {
	var sizes []int64
	for _, m := range servers {
		if m.Voter && !m.Silent {
			sizes = append(sizes, StateMaxOf(m))
		}
	}
	if len(sizes) == 0 {
		return Unlimited
	}
	slices.Sort(sizes)
	return sizes[max(len(sizes)-quorum(servers), 0)]
}
