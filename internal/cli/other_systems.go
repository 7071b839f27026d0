//go:build !linux

package cli

import (
	"errors"

	"github.com/spf13/cobra"

	"github.com/raftlock/raftlock/internal/runner"
)

const inContainer = ` needs Linux. To try it in a container, type in a clone of RaftLock:
  docker build -f deploy/docker/Dockerfile -t raftlock .
  docker run --detach --name raftlock --env RAFTLOCK_EXPECT=1 raftlock
  docker exec -it raftlock `

// linuxOnly returns stubs for the Linux-only commands. Each stub fails and suggests an alternative.
// The real commands use processes and terminals in ways that only Linux offers.
func linuxOnly(*global) (all []*cobra.Command) {
	for _, c := range []struct{ name, short, instead string }{
		{"run", "Run a command while holding a lock", inContainer + "raftlock run hello -- raftlock get hello\nFor a script on this system, use raftlock acquire and raftlock release"},
		{"hold", "Hold a lock until a process exits", " needs Linux. Use raftlock acquire, renew and release here"},
		{"top", "Show the cluster and its locks, live", inContainer + "raftlock top"},
		{"demo", "Run a cluster on this host, to try and break", " needs Linux, for example in a virtual machine"},
	} {
		all = append(all, &cobra.Command{
			Use:                c.name,
			Short:              c.short + " (on Linux)",
			DisableFlagParsing: true,
			RunE: func(cmd *cobra.Command, _ []string) error {
				return exit(runner.ExitUsage, errors.New(cmd.CommandPath()+c.instead))
			},
		})
	}
	return all
}
