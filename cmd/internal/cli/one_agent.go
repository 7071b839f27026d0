package cli

import (
	"fmt"
	"path/filepath"

	"github.com/spf13/cobra"

	"github.com/raftlock/raftlock/cmd/internal/exitcode"
	raftlock "github.com/raftlock/raftlock/sdk/go"
)

// refuseOtherSocket is the PreRunE of commands that change one agent. They use only the admin socket,
// which may belong to another agent than --socket does.
func (a *admin) refuseOtherSocket(cmd *cobra.Command, _ []string) error {
	given, socket := cmd.Flags().Changed, cmd.Flag("socket").Value.String()
	if given("socket") && !given("admin-socket") && !samePath(socket, raftlock.Socket()) {
		return exit(exitcode.Usage, fmt.Errorf("--socket %q does not choose the agent for this command, which would act on the one with the admin socket %q; pass --admin-socket", socket, a.socket))
	}
	return nil
}

// samePath reports whether two paths are equal once they are absolute.
func samePath(a, b string) bool {
	absA, errA := filepath.Abs(a)
	absB, errB := filepath.Abs(b)
	return errA == nil && errB == nil && absA == absB
}
