//go:build linux || darwin

package sidecar

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"github.com/raftlock/raftlock/agent/trust"
	"github.com/raftlock/raftlock/internal/typed"
)

// newKey returns the commands for the file that --key-file names.
func newKey() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "key",
		Short: "Create or check the key file",
		Long: `Create or check the key file (--key-file). All hosts have the same file. Keep it
secret: any program with a key can connect as an agent.

To rotate the key, append a new one on all hosts. When "raftlock status" says that
all agents have it, delete the old one on all hosts.`,
		Args: noArguments,
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	create := &cobra.Command{
		Use:   "new [FILE]",
		Short: "Print a new key",
		Long: `Print a new key. If the output is an empty file, only its owner keeps access.

With FILE, write the key there, unless FILE has content already. This is for
containers without a shell.`,
		Example: `  (umask 077; set -o noclobber; raftlock-sidecar key new > cluster.key)  # then copy it to all hosts
  raftlock-sidecar key new >> cluster.key                                # rotate: add to a fresh copy`,
		Args: cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) == 0 {
				return asFailure(printKey(cmd.OutOrStdout()))
			}
			return asFailure(createKeyFile(args[0]))
		},
	}
	show := &cobra.Command{
		Use:   "show FILE",
		Short: "Check a key file and print its key ids",
		Long: `Check a key file and print its key ids, as the log and "raftlock status" show them.
Ids are not secret.`,
		Example: "  raftlock-sidecar key show /etc/raftlock/cluster.key",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			config := trust.Config{KeyFile: filepath.Clean(args[0])} // never empty
			for _, warning := range config.Warnings() {
				_, _ = fmt.Fprintf(cmd.ErrOrStderr(), "warning: %s\n", typed.Printable(warning.Error()))
			}
			guard, err := trust.Open(config)
			if err == nil {
				_, err = fmt.Fprintln(cmd.OutOrStdout(), strings.Join(guard.Keys(), "\n"))
			}
			return asFailure(err)
		},
	}
	cmd.AddCommand(create, show)
	return cmd
}

func printKey(output io.Writer) error {
	line, err := trust.NewLine(rand.Reader)
	if err == nil {
		err = hideFromOthers(output)
	}
	if err == nil {
		_, err = fmt.Fprintln(output, line)
	}
	return err
}

// createKeyFile writes a new key into a missing or empty file, and leaves any other file as it is.
func createKeyFile(path string) error {
	if info, err := os.Stat(path); err == nil && info.Mode().IsRegular() && info.Size() > 0 {
		return nil
	}
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	return errors.Join(printKey(file), file.Close())
}

// hideFromOthers leaves a new file to its owner, because shell redirection usually makes it world-readable. A file
// that has keys already keeps the permissions of its group, which may be the agent's. Outputs that are not a file
// stay as they are.
func hideFromOthers(output io.Writer) error {
	file, ok := output.(*os.File)
	if !ok {
		return nil
	}
	info, err := file.Stat()
	if err != nil || !info.Mode().IsRegular() {
		return err
	}
	others := os.FileMode(0o007)
	if info.Size() == 0 {
		others = 0o077
	}
	if info.Mode().Perm()&others == 0 {
		return nil
	}
	return file.Chmod(info.Mode().Perm() &^ others)
}
