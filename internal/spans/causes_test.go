package spans

import (
	"strings"
	"testing"

	otlp "go.opentelemetry.io/proto/otlp/trace/v1"
)

func TestSummaryBeginsWithTheMainCause(t *testing.T) {
	type spans = []*otlp.ResourceSpans
	// Times are in seconds. The call lasts from 10 to 20, and a span's id is its name.
	step := func(parent, name string, from, to uint64, pairs ...string) *otlp.ResourceSpans {
		return span("", name, parent, name, from*1000, to*1000, pairs...)
	}
	ann := pairs("holder.token=7 holder.owner=ann")
	disk := func(from, to uint64) spans {
		return spans{step("serve", "forward", 10, 20), span("n1", "commit", "forward", "commit", from*1000, to*1000), step("commit", "append", from, to)}
	}
	const slowDisk = "9.00s writing to the leader's disk; 1.00s waiting for the leader's answer"
	for _, c := range []struct {
		name  string
		below spans
		want  string
	}{
		{"the backlog", spans{step("serve", "backlog", 10, 20)}, "10.00s in the backlog"},
		{"a blank", spans{step("serve", "forward", 19, 20)}, "9.00s outside any recorded step; 1.00s waiting for the leader's answer"},
		{"an election", spans{step("serve", "forward", 10, 20), step("serve", "no leader", 10, 20)}, "10.00s with no leader"},
		{"an election in a wait", spans{step("serve", "wait", 10, 20, ann...), step("serve", "no leader", 12, 20)},
			"8.00s with no leader; 2.00s in the queue, at first behind ann; who had it later is not known"},
		{"a holder outlasts an outage", spans{step("serve", "wait", 10, 20, ann...), step("serve", "no leader", 11, 19)}, "10.00s in the queue, at first behind ann; who had it later is not known"},
		{"a holder outlasts a restart", spans{step("call", "wait", 10, 20), step("call", "no agent", 11, 17), step("call", "open session", 17, 19)}, "10.00s in the queue, behind an unknown holder"},
		{"one outage leads to another", spans{step("serve", "wait", 10, 20), step("serve", "no agent", 11, 17), step("serve", "no leader", 17, 20)},
			"6.00s with no agent; 3.00s with no leader; 1.00s in the queue, behind an unknown holder"},
		{"a holder outlasts only the first", spans{step("serve", "wait", 10, 20), step("serve", "no agent", 11, 16), step("serve", "no leader", 17, 20)},
			"7.00s in the queue, behind an unknown holder; 3.00s with no leader"},
		{"an outage before the wait", spans{step("serve", "no leader", 10, 17), step("serve", "wait", 17, 20)}, "7.00s with no leader; 3.00s in the queue, behind an unknown holder"},
		{"a wait that both record", spans{span("", "w", "call", "wait", 10_000, 16_000), step("serve", "wait", 12, 17, ann...), step("call", "no agent", 17, 20)},
			"7.00s in the queue, at first behind ann; who had it later is not known; 3.00s with no agent"},
		{"a wait's renewal", spans{step("serve", "wait", 10, 20), step("wait", "forward", 11, 19)}, "10.00s in the queue, behind an unknown holder"},
		{"a step that outlasts the call", spans{step("serve", "renew", 10, 90)}, "10.00s renewing the lease before the grant"},
		{"a slow disk", disk(10, 19), slowDisk},
		{"the leader's clock is ahead", disk(70, 79), slowDisk},
		{"the leader's clock is behind", disk(1, 10), slowDisk},
	} {
		call := span("app", "call", "", "raftlock.acquire", 10_000, 20_000, "raftlock.lock", "a", "raftlock.outcome", "held")
		got := strings.Join(reportOf(append(c.below, call, step("call", "serve", 10, 20))...).Causes, "; ")
		if got != c.want {
			t.Errorf("%s:\n got %s\nwant %s", c.name, got, c.want)
		}
	}
}
