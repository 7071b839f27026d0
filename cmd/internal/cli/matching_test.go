package cli

import (
	"strings"
	"testing"

	"github.com/raftlock/raftlock/cmd/internal/exitcode"
	raftlock "github.com/raftlock/raftlock/sdk/go"
)

// A slip on the command line must not release more than was meant. No agent is asked.
func TestFiltersThatAreRefused(t *testing.T) {
	for says, args := range map[string][]string{
		"--owner must not be empty":             {"--pattern", "*", "--owner", ""},
		"--plain needs --pattern":               {"--plain"},
		"use --pattern, in quotes":              {"--pattern", "order/1", "order/2"},
		"--dry-run cannot be combined":          {"order/1", "--dry-run"},
		"--token and --session need a lock's n": {"--owner", "job", "--token", "7"},
	} {
		code, _, errs := typed(append([]string{"admin", "force-release", "--now", "--yes", "--admin-socket", "/nowhere"}, args...)...)
		if code != exitcode.Usage || !strings.Contains(errs, says) {
			t.Errorf("%q: %d, %q", args, code, errs)
		}
	}
}

func TestForwarderDoesNotDelayAnUpgrade(t *testing.T) {
	s := raftlock.Status{Version: "2", ClusterVersion: 4, ClusterVersionPossible: 4, Nodes: []raftlock.Node{
		{Name: "n1", Role: "voter", Alive: true, Version: "2"}, {Name: "f1", Role: "forwarder", Alive: true, Version: "1"},
	}}
	if got := upgradeState(s); strings.Contains(got, "not finished") {
		t.Errorf("after finish-upgrade: %s", got)
	}
	s.Version = "1"
	if got := upgradeState(s); !strings.HasPrefix(got, "this forwarder differs") {
		t.Errorf("on the forwarder: %s", got)
	}
	s.ClusterVersion = 3
	if got := upgradeState(s); got != "not finished" {
		t.Errorf("before finish-upgrade: %s", got)
	}
}
