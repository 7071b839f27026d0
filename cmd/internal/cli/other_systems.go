//go:build !linux && !darwin

package cli

import "github.com/spf13/cobra"

// linuxOnly returns stubs for the commands that need Linux.
func linuxOnly(*global) []*cobra.Command {
	return append(stubs(), stub("run", "Run a command while holding a lock", "use raftlock acquire and raftlock release"))
}
