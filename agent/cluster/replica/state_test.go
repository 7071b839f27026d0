package replica

import (
	"testing"

	"github.com/hashicorp/raft"

	"github.com/raftlock/raftlock/consensus"
	"github.com/raftlock/raftlock/internal/telemetry"
)

// An agent that lacks only the last few entries is not behind: they are still on
// their way to all voters.
func TestBehind(t *testing.T) {
	for _, c := range []struct{ leader, self, want uint64 }{
		{0, 0, 0}, // no leader has answered yet
		{5, 9, 0}, // the leader's number is older than this agent's own
		{behindMax, 0, 0},
		{behindMax + 1, 0, behindMax + 1},
		{10 * behindMax, 9*behindMax - 1, behindMax + 1},
	} {
		if got := behind(c.leader, c.self); got != c.want {
			t.Errorf("behind(%d, %d) = %d, want %d", c.leader, c.self, got, c.want)
		}
	}
}

// The status, the log and the metrics use the same word for the role of a member.
func TestRemovedMemberIsAForwarder(t *testing.T) {
	members := []consensus.Server{{ID: "a", Voter: true}, {ID: "b"}}
	for self, want := range map[raft.ServerID]string{"a": telemetry.Voter, "b": telemetry.Standby, "c": telemetry.Forwarder} {
		if got := roleOf(self, members); got != want {
			t.Errorf("%s is a %s, want %s", self, got, want)
		}
	}
	if got := roleOf("c", nil); got != telemetry.Standby {
		t.Errorf("who is to be a member is a %s", got)
	}
}
