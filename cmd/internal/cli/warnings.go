package cli

import (
	"fmt"
	"path/filepath"

	"github.com/spf13/cobra"

	"github.com/raftlock/raftlock/cmd/internal/console"
	raftlock "github.com/raftlock/raftlock/sdk/go"
)

// warn prints a warning, unless it is empty. The command goes on even if nobody reads standard error.
func warn(cmd *cobra.Command, warning string) {
	if warning != "" {
		console.SurviveLostOutput()
		log := console.OpenLog(cmd.ErrOrStderr())
		defer log.Close()
		_, _ = fmt.Fprintf(log, "raftlock: warning: %s\n", warning)
	}
}

// warnOfIgnoredSocket is the PreRun of commands that change one agent. They use only the admin socket,
// which may belong to another agent than --socket does.
func (a *admin) warnOfIgnoredSocket(cmd *cobra.Command, _ []string) {
	given, socket := cmd.Flags().Changed, cmd.Flag("socket").Value.String()
	if given("socket") && !given("admin-socket") && !samePath(socket, raftlock.Socket()) {
		warn(cmd, fmt.Sprintf("--socket %q is ignored: this command acts on the agent with the admin socket %q; to choose another agent, pass --admin-socket", socket, a.socket))
	}
}

// samePath reports whether two paths are equal once they are absolute.
func samePath(a, b string) bool {
	absA, errA := filepath.Abs(a)
	absB, errB := filepath.Abs(b)
	return errA == nil && errB == nil && absA == absB
}
