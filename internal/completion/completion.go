// Package completion has the shell completion code that both programs share.
package completion

import "github.com/spf13/cobra"

// Strict makes the command "completion" fail for a shell that it does not know. cobra's own
// command prints its help and succeeds. Call Strict after SetOut, because cobra asks for the
// output when it makes the command.
func Strict(root *cobra.Command) {
	root.InitDefaultCompletionCmd()
	for _, cmd := range root.Commands() {
		if cmd.Name() == "completion" {
			cmd.RunE = func(cmd *cobra.Command, _ []string) error { return cmd.Help() }
		}
	}
}
