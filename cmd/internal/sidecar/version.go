//go:build linux || darwin

package sidecar

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/raftlock/raftlock/cmd/internal/version"
)

func newVersion() *cobra.Command {
	return &cobra.Command{
		Use:               "version",
		Short:             "Print this program's version",
		Args:              cobra.NoArgs,
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if _, err := fmt.Fprintln(cmd.OutOrStdout(), versionText()); err != nil {
				return failure{err}
			}
			return nil
		},
	}
}

func versionText() string { return "raftlock-sidecar " + version.Get().String() }
