package roles

import (
	"strings"
	"testing"
	"time"

	"github.com/raftlock/raftlock/agent/cluster/leader"
	"github.com/raftlock/raftlock/agent/link/linkpb"
	"github.com/raftlock/raftlock/internal/finding"
)

func TestSlowFailoverNamesTheMembersWithLongTimeouts(t *testing.T) {
	const ms = time.Millisecond
	for _, c := range []struct {
		voters             int
		interval, election time.Duration // of n2
		want               string
	}{
		{3, 75 * ms, time.Second, ""},
		{3, 400 * ms, 5 * time.Second, ""},
		{3, 401 * ms, 5 * time.Second, "n2: with --heartbeat-interval 401ms"},
		{3, 2 * time.Second, 20 * time.Second, "can take 25s, which puts locks with the default TTL of 10s at risk; lower it to 400ms or less, or use TTLs of at least 50s"},
		{3, 75 * ms, 30 * time.Second, "n2: with --election-timeout 30s"},
		{1, 2 * time.Second, 20 * time.Second, ""},
	} {
		hello := &linkpb.HelloServer{HeartbeatTimeoutNanos: uint64(10 * c.interval), ElectionTimeoutNanos: uint64(c.election)}
		s := survey{Situation: Situation{Voters: c.voters}, agents: map[string]linked{"2": {Agent: leader.Agent{Server: hello}}}}
		f := s.slowFailover([]Server{{ID: "1", Name: "n1"}, {ID: "2", Name: "n2"}}) // n1 has not told its timeouts
		if got := finding.Sentence(f); !strings.Contains(got, c.want) || (f == nil) != (c.want == "") {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}
