//go:build darwin || (linux && portable)

package cli

import "github.com/spf13/cobra"

const runPromise = `On macOS this is for development only. If the lock is lost, COMMAND's process group is
stopped. But if this program is killed, COMMAND survives, and runs on without
the lock.`

// linuxOnly returns a simpler run, and stubs for the commands that need Linux.
func linuxOnly(g *global) []*cobra.Command { return append(stubs(), newRun(g, nil)) }
