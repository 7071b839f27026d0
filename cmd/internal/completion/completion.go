// Package completion has the shell completion code that both programs share.
package completion

import "github.com/spf13/cobra"

// Strict makes "completion" fail for an unknown shell; by default cobra prints the help and
// succeeds. Call Strict after SetOut, because cobra captures the output writer when it creates the
// command.
func Strict(root *cobra.Command) {
	root.InitDefaultCompletionCmd()
	for _, cmd := range root.Commands() {
		if cmd.Name() == "completion" {
			cmd.RunE = func(cmd *cobra.Command, _ []string) error { return cmd.Help() }
		}
	}
}
