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
	run := newRun(g, []string{"/proc/self/exe", runner.WardenCommand})
	return []*cobra.Command{run, newWarden(), newExec(), newHold(g), newBackgroundHolder(), newDemo(), newWorker(), newTop(g)}
}
