//go:build !linux || portable

package cli

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/raftlock/raftlock/cmd/internal/exitcode"
)

// stubs stand for the commands that use processes and terminals in ways that only Linux offers.
func stubs() []*cobra.Command {
	return []*cobra.Command{
		stub("hold", "Hold a lock until a process exits", "use raftlock acquire, renew and release"),
		stub("top", "Show the cluster and its locks, live", "use raftlock status, ls and watch"),
		stub("demo", "Run a cluster on this host, to try and break", "start a virtual machine"),
	}
}

// stub returns a command that fails, and says what to do instead.
func stub(name, short, instead string) *cobra.Command {
	return &cobra.Command{
		Use:                name,
		Short:              short + " (on Linux)",
		DisableFlagParsing: true,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return exit(exitcode.Usage, fmt.Errorf("%s needs Linux (on Windows: WSL 2); here, %s", cmd.CommandPath(), instead))
		},
	}
}
