package sim

import (
	"os"
	"runtime/debug"
	"testing"

	"github.com/raftlock/raftlock/tests/helpers/needs"
)

// TestMain makes the garbage collector run less often. A simulated cluster is small, but its
// tests make much garbage.
func TestMain(m *testing.M) {
	if os.Getenv("GOGC") == "" {
		debug.SetGCPercent(400)
	}
	// These few stories are in the first tier.
	needs.SlowPackage(m,
		TestStoryHandOff, TestStoryGrantLost, TestStoryCancelOvertakes, TestStoryWriterAmongReaders,
		TestStoryPlainAPI, TestStoryProofOfDeath, TestStoryPausedHost, TestStoryKilledLeader,
		TestStoryNewLeaderGivesWholeLeases, TestStoryQuorumGone, TestStoryDeadVotersAreReplaced, TestStorySnapshot,
	)
	os.Exit(m.Run())
}
