package leader

import (
	"testing"

	"github.com/raftlock/raftlock/agent/link/linkpb"
	"github.com/raftlock/raftlock/consensus"
	"github.com/raftlock/raftlock/fsm/command"
)

// An agent of an older version must never find the new kind in the log.
func TestExitIsLoggedOnlyFromVersion5(t *testing.T) {
	release := &command.PlainRelease{Owner: "o", Lock: "x", Token: 1}
	for version := uint32(1); version <= command.VersionNewest; version++ {
		for _, exited := range []bool{false, true} {
			sent := &linkpb.Propose{Command: &command.Command{Kind: &command.Command_PlainRelease{PlainRelease: release}}, Exited: exited}
			p := prepareFallback(consensus.Proposal{Command: identified(sent, command.VersionNewest)}, sent)
			p.Prepare(version)
			want := exited && version >= command.VersionSafeDefaults
			if (p.Command.GetPlainExit() != nil) != want || command.PlainReleaseOf(p.Command) != release || sent.Command.GetPlainRelease() != release {
				t.Errorf("version %d, exited %t: the log gets %v", version, exited, p.Command)
			}
		}
	}
}
