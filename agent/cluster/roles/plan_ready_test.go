package roles

import (
	"strings"
	"testing"
	"time"
)

// A voter is awaited if it keeps a starting agent from becoming ready.
var awaiting = []rule{
	{"a silent voter gives its vote to a standby", "n1 n2 n3(away 10s, awaited 1s) / n4", 3, "promote n4, remove n3"},
	{"but not during a prompt restart", "n1 n2 n3(away 9s, awaited 9s) / n4", 3, ""},
	{"and not if nobody waits", "n1 n2 n3(away 9m) / n4", 3, ""},
	{"a voter whose agent is back gets more time", "n1 n2 n3(away 5m, running, awaited 59s) / n4", 3, ""},
	{"a voter that answers and stores nothing is replaced too", "n1 n2 n3(awaited 1m) / n4", 3, "promote n4, remove n3, add n3"},
	{"without a standby it keeps its vote", "n1 n2 n3 n4(away 1m, awaited 1m) n5(away 1m, awaited 1m)", 5, ""},
	{"also if it has been away for long", "n1 n2 n3(away 10m, awaited 1s)", 3, ""},
	{"and until the standby has caught up", "n1 n2 n3(away 10m, awaited 1s) / n4(behind)", 3, ""},
	{"a cluster that has too few voters ends with an odd number", "n1 n2 n3(away 10s, awaited 1s) / n4", 5, "promote n4, remove n3"},
}

func TestAwaiting(t *testing.T) { check(t, awaiting) }

func TestReplaceAfterThatWasGivenHolds(t *testing.T) {
	for _, after := range []time.Duration{0, 10 * time.Minute} {
		s := parse(t, "n1 n2 n3(away 9m, awaited 9m) / n4", 3)
		s.ReplaceAfter, s.ReplaceSooner = after, false
		if steps := story(s); steps != "" {
			t.Errorf("--replace-after %v: %s", after, steps)
		}
	}
}

// The agent n2 starts. A server that lacks has not confirmed the entry that was written for it.
func TestReadiness(t *testing.T) {
	for _, c := range []struct{ name, cluster, awaits string }{
		{"all voters have confirmed", "n1 n3 n4 / n2(lacks)", ""},
		{"a voter may just have been switched off", "n1 n3 n4(lacks) / / n2", "voter n4"},
		{"a dead voter is going to be replaced", "n1 n3 n4(away 5s, lacks) / / n2", "voter n4"},
		{"by a standby whose server is only starting", "n1 n3 n4(away 5s, lacks) / n2(away 1s, running)", "voter n4"},
		{"it is not removed yet", "n1 n2 n3 n4(away 11s, lacks)", "voter n4"},
		{"it is removed, and its successor is not promoted yet", "n1 n3 / n2", "more voters"},
		{"a vote is missing", "n1 n3 / / n2", "more voters"},
		{"the leader does not count this voter yet", "n1 n2(away 5m, running, lacks) n3", "this voter"},
		{"nobody can take a dead voter's place", "n1 n2 n3(away 5s, lacks)", ""},
		{"nor that of a voter that stores nothing", "n1 n2 n3(awaited 1m, lacks)", ""},
		{"this voter has stored the entry, but lags", "n1 n2(behind 5m) n3", "this voter"},
		{"another one does", "n1 n2 n3(behind 59s)", "voter n3"},
		{"it has done so for a minute", "n1 n2 n3(behind 1m)", ""},
		{"waiting would not make these voters count", "n1 n2(stuck) n3(stuck)", ""},
		{"nor another agent's standby", "n1 n2 n3(away 5s, lacks) / n4(stuck)", ""},
		{"this standby cannot take a dead voter's place", "n1 n3 n4(away 5s, lacks) / n2(stuck)", "this standby"},
		{"nor a missing vote", "n1 n3 / n2(stuck)", "this standby"},
		{"it is not needed", "n1 n3 n4 / n2(stuck)", ""},
		{"a new leader does not know that yet", "n1(settling) n2 n3(away 1s, lacks)", "voter n3"},
	} {
		t.Run(c.name, func(t *testing.T) {
			awaits := parse(t, c.cluster, 3).readiness().awaits("n2", 1)
			if (awaits == "") != (c.awaits == "") || !strings.Contains(awaits, c.awaits) {
				t.Errorf("%s: %q, want %q", c.cluster, awaits, c.awaits)
			}
		})
	}
}
