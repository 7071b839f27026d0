//go:build linux

package sidecar

import (
	"crypto/rand"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"github.com/raftlock/raftlock/trust"
)

// newKey returns the commands for the file that --key-file names.
func newKey() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "key",
		Short: "Make or check the key file, which all hosts of a cluster have",
		Long: `Make or check the key file (--key-file). All hosts of a cluster have the same file.
Keep it secret: with one of its keys, any program can connect as an agent.

To replace a key, append a new one to the file, and copy the file to all hosts, in
any order. When "raftlock status" says that all agents have the new key, delete the
line of the old one on all hosts. Agents notice changes of the file while they run.`,
		Args: noArguments,
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	create := &cobra.Command{
		Use:   "new",
		Short: "Print a new key, as a line for the key file",
		Long: `Print a new key, as a line for the key file. If the output goes to a file, that file
becomes unreadable for users other than its owner and group.`,
		Example: `  raftlock-sidecar key new > cluster.key     # then copy the file to all hosts
  raftlock-sidecar key new >> cluster.key    # later: a second key, to replace the first`,
		Args:              noArguments,
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, _ []string) error {
			line, err := trust.NewLine(rand.Reader)
			if err == nil {
				err = hideFromOthers(cmd.OutOrStdout())
			}
			if err == nil {
				_, err = fmt.Fprintln(cmd.OutOrStdout(), line)
			}
			return asFailure(err)
		},
	}
	show := &cobra.Command{
		Use:   "show FILE",
		Short: "Print the ids of the keys in a file, or what is wrong with it",
		Long: `Print the ids of the keys in a file, one a line, or what is wrong with the file.
The log and "raftlock status" name keys by these ids. An id does not reveal its key.`,
		Example: "  raftlock-sidecar key show /etc/raftlock/cluster.key",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			guard, err := trust.Open(trust.Config{KeyFile: filepath.Clean(args[0])}) // never empty
			if err == nil {
				_, err = fmt.Fprintln(cmd.OutOrStdout(), strings.Join(guard.Keys(), "\n"))
			}
			return asFailure(err)
		},
	}
	cmd.AddCommand(create, show)
	return cmd
}

// hideFromOthers takes the rights on a file away from users who are neither its owner nor in
// its group. If a shell has just made the file for a key (">"), all users can read it. Outputs
// that are not a file stay as they are.
func hideFromOthers(output io.Writer) error {
	file, ok := output.(*os.File)
	if !ok {
		return nil
	}
	info, err := file.Stat()
	if err != nil || !info.Mode().IsRegular() || info.Mode().Perm()&0o007 == 0 {
		return err
	}
	return file.Chmod(info.Mode().Perm() &^ 0o007)
}
