package cli

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/raftlock/raftlock/cmd/internal/console"
	input "github.com/raftlock/raftlock/internal/typed"
)

// warn prints a warning, unless it is empty. The command goes on even if nobody reads standard error.
func warn(cmd *cobra.Command, warning string) {
	if warning != "" {
		console.SurviveLostOutput()
		log := console.OpenLog(cmd.ErrOrStderr())
		defer log.Close()
		_, _ = fmt.Fprintf(log, "raftlock: warning: %s\n", input.Printable(warning))
	}
}
