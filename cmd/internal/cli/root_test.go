//go:build linux && !portable

package cli

import (
	"fmt"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/raftlock/raftlock/cmd/internal/runner"
)

func TestRunBuildsNoOtherCommand(t *testing.T) {
	for _, name := range []string{"run", runner.WardenCommand, runner.ExecCommand} {
		if got := newRootFor([]string{name}).Commands(); len(got) != 1 || got[0].Name() != name {
			t.Errorf("%s builds %d commands, want only itself", name, len(got))
		}
	}
}

func TestFewerCommandsChangeNoOutput(t *testing.T) {
	for _, line := range []string{
		"", "--help", "help run", "rnu", "lock", "--socket run version",
		"__complete r", "__complete run --t", "__complete run --ttl 1",
		"run", "run --help", "run help", "run status", "run --version", "run --json x -- true", "run x sh -c true",
		"run --ttl soon x -- true", "run --socket none --wait -1s x -- true",
		runner.WardenCommand, runner.WardenCommand + " --help", runner.WardenCommand + " a b", runner.ExecCommand,
	} {
		args := strings.Fields(line)
		output := func(root *cobra.Command) string {
			var out strings.Builder
			root.SetArgs(args)
			root.SetOut(&out)
			root.SetErr(&out)
			cmd, err := root.ExecuteContextC(t.Context())
			return fmt.Sprintf("%s: %v\n%s", cmd.CommandPath(), err, &out)
		}
		if got, want := output(newRootFor(args)), output(newRoot()); got != want {
			t.Errorf("raftlock %s printed\n%s\nbut with all commands\n%s", line, got, want)
		}
	}
}
