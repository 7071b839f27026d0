package cli

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/raftlock/raftlock/cmd/internal/version"
)

func versionText() string { return "raftlock " + version.Get().String() }

func newVersion(g *global) *cobra.Command {
	cmd := &cobra.Command{
		Use:               "version",
		Short:             "Print this program's version (the agent's is in status)",
		Example:           "  raftlock version --json",
		Args:              cobra.NoArgs,
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if g.json {
				return printJSON(cmd.OutOrStdout(), version.Get())
			}
			_, err := fmt.Fprintln(cmd.OutOrStdout(), versionText())
			return err
		},
	}
	cmd.Flags().BoolVar(&g.json, "json", false, "print JSON")
	return cmd
}
