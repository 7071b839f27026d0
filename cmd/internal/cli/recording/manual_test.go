package recording

import (
	"os"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/raftlock/raftlock/agent/local/problem"
)

// searchTerms has, for each code, the words of its text by which an operator finds its entry in the manual.
var searchTerms = problem.List{
	problem.DataDirectory: "was deleted or moved away",
	problem.Duplicate:     "another agent runs on a copy of this data directory",
	problem.Rival:         "more than one cluster grants locks",
	problem.RecoveryWait:  "waits until the last lease",
	problem.Recovery:      "a recovery has replaced this cluster",
	problem.RaftServer:    "its Raft server cannot start",
	problem.AddressLost:   "no longer has the address",
	problem.Certificate:   "expired at",
	problem.TenantLink:    "the cluster refuses this sidecar",
	problem.NoCluster:     "waiting for more agents",
	problem.Isolated:      "sees no other agent",
	problem.TwoClusters:   "more than one cluster",
	problem.TenantPrefix:  "may not use this sidecar's prefix",
	problem.TenantMemory:  "has used up its quota",
	problem.TenantToken:   "has no token of tenant",
	problem.RestartFails:  "a restart would fail",
}

func TestEveryProblemIsInTheManual(t *testing.T) {
	manual, recorded := read(t, "../../../../docs/operate.md"), read(t, "testdata/*.txt")
	for code, term := range searchTerms {
		quoted := regexp.QuoteMeta(term)
		// An entry is a heading, the line of other messages below one, or the first cell of a row.
		entry := regexp.MustCompile(`(?m)^(### |Also: |\| )[^|\n]*` + quoted)
		switch {
		case term == "":
			t.Errorf("code %d of package problem has no row in searchTerms", code)
		case !entry.Match(manual):
			t.Errorf("docs/operate.md has no entry for %q: add one, with the cure", term)
		case !regexp.MustCompile(`(?m)^healthy: .*` + quoted).Match(recorded):
			t.Errorf("no recorded status says %q: add a situation or a fault", term)
		}
	}
}

// read returns the contents of all files that match a pattern.
func read(t *testing.T, pattern string) (all []byte) {
	t.Helper()
	paths, _ := filepath.Glob(pattern) // it fails only for a wrong pattern, and then nothing is found
	for _, path := range paths {
		content, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		all = append(all, content...)
	}
	return all
}
