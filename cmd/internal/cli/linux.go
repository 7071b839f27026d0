//go:build linux && !portable

package cli

import (
	"github.com/spf13/cobra"

	"github.com/raftlock/raftlock/cmd/internal/runner"
)

const runPromise = `If the lock is lost or this program is killed, COMMAND is stopped before anyone else gets
the lock.`

// linuxOnly returns the commands that need Linux for all that they promise. portable.go and
// other_systems.go have what other systems get.
func linuxOnly(g *global) []*cobra.Command {
	return []*cobra.Command{newRunWithWarden(g), newWarden(), newExec(), newHold(g), newBackgroundHolder(), newDemo(), newWorker(), newTop(g)}
}

// newRunProcess returns the command with this name if a process of "raftlock run" executes it, or else nil.
func newRunProcess(g *global, name string) *cobra.Command {
	switch name {
	case "run":
		return newRunWithWarden(g)
	case runner.WardenCommand:
		return newWarden()
	case runner.ExecCommand:
		return newExec()
	}
	return nil
}

func newRunWithWarden(g *global) *cobra.Command {
	return newRun(g, []string{"/proc/self/exe", runner.WardenCommand})
}
