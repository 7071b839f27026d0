package hraft

import (
	"log/slog"
	"strings"
	"testing"

	"github.com/hashicorp/raft"
)

// The leader rewrites the configuration whenever an agent starts. That is no change.
func TestOnlyChangedMembersAreLogged(t *testing.T) {
	var out strings.Builder
	w := &votesLog{log: slog.New(slog.NewTextHandler(&out, nil)), of: &Raft{}}
	for _, id := range []raft.ServerID{"a", "a", "b", "a"} {
		data := raft.EncodeConfiguration(raft.Configuration{Servers: []raft.Server{{ID: id}}})
		w.storedEntries([]*raft.Log{{Type: raft.LogConfiguration, Data: data}})
	}
	if got := strings.Count(out.String(), "Raft members changed"); got != 3 {
		t.Errorf("logged %d changes, want 3:\n%s", got, &out)
	}
}
