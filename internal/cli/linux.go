//go:build linux

package cli

import "github.com/spf13/cobra"

// linuxOnly returns the commands that work only on Linux. other_systems.go has their stubs for
// other systems.
func linuxOnly(g *global) []*cobra.Command {
	return []*cobra.Command{newRun(g), newWarden(), newWitness(), newExec(), newHold(g), newBackgroundHolder(), newDemo(), newWorker(), newTop(g)}
}
