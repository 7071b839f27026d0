package cli

import (
	"strings"
	"testing"

	raftlock "github.com/raftlock/raftlock/sdk/go"
)

func TestUpgradeLines(t *testing.T) {
	const finish = "not finished: see docs/upgrade.md#finish-an-upgrade"
	for _, c := range []struct {
		name                    string
		local, voter, forwarder string // their releases
		version, possible       uint32
		first                   string
		fixesWait               bool
	}{
		{"an old voter", "new", "old", "new", 5, 5, "not finished: n2 runs old", true},
		{"all are new", "new", "new", "new", 5, 6, finish, true},
		{"a member is down", "new", "", "new", 5, 5, finish, true},
		{"an old forwarder before the finish", "new", "new", "old", 5, 6, "not finished: f1 runs old", true},
		{"an old forwarder and a member that is down", "new", "", "old", 5, 5, "not finished: f1 runs old", true},
		{"an old forwarder after the finish", "new", "new", "old", 6, 6, "voters and standbys agree, but a forwarder differs: f1 runs old", false},
		{"on that forwarder", "old", "new", "old", 6, 6, "this forwarder differs from the voters: n1 runs new, n2 runs new", false},
		{"finished", "new", "new", "new", 6, 6, "", false},
		{"no leader", "new", "", "", 0, 0, "", false},
	} {
		lines := upgradeLines(raftlock.Status{Version: c.local, ClusterVersion: c.version, ClusterVersionPossible: c.possible, Nodes: []raftlock.Node{
			{Name: "n1", Role: "voter", Alive: true, Version: "new"},
			{Name: "n2", Role: "voter", Alive: c.voter != "", Version: c.voter},
			{Name: "f1", Role: "forwarder", Alive: true, Version: c.forwarder},
		}})
		first, rest, _ := strings.Cut(strings.Join(lines, "\n"), "\n")
		if first != c.first || strings.HasPrefix(rest, "these fixes wait") != c.fixesWait {
			t.Errorf("%s: got %q", c.name, lines)
		}
	}
}
