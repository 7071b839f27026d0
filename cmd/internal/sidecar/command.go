//go:build linux || darwin

package sidecar

import (
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/raftlock/raftlock/cmd/internal/version"
)

// newCommand returns the command with the environment of this process.
func newCommand() *cobra.Command {
	env := map[string]string{}
	for _, entry := range os.Environ() {
		name, value, _ := strings.Cut(entry, "=")
		env[name] = value
	}
	return newCommandWith(env, defaultFile)
}

// newCommandWith returns the command for these environment variables. standard is the
// default settings file's path.
func newCommandWith(env map[string]string, standard string) *cobra.Command {
	f := newFlags()
	prepare := func(cmd *cobra.Command) (string, error) {
		if f.test {
			return "", errors.New("--test has no settings to check or show: remove it")
		}
		path, remarks, err := load(cmd.Flags(), env, f.origins, standard)
		f.warnings, f.opt.PrefixGiven = remarks, cmd.Flags().Changed("prefix")
		f.opt.InContainer = hasOwnFiles(os.Getppid(), env, pathExists)
		if err != nil {
			return "", err
		}
		err = errors.Join(f.applyDev(cmd.Flags()), f.resolvePaths(cmd.Flags(), path), f.useCredential(cmd.Flags(), env))
		f.deriveExpect()
		f.warnOfLiterals(cmd.Flags())
		return path, err
	}
	cmd := &cobra.Command{
		Use:   "raftlock-sidecar",
		Short: "The RaftLock agent of one host",
		Long: `raftlock-sidecar runs the RaftLock agent, which serves locks on a Unix socket.
Voters replicate the locks with Raft; other agents forward requests to the leader.

A flag (--data-dir) overrides its environment variable (RAFTLOCK_DATA_DIR), which
overrides its key in the YAML file (data-dir). Socket paths in the file override
their variables, which shells often export for clients. --config, --dev and
--dev-dir cannot be in the file. Durations need a unit (500ms, 1m30s). Lists are
separated by commas, or are YAML lists.

SIGINT or SIGTERM stops the agent cleanly; a second signal kills it. Programs
keep their locks while it restarts.

Exit status: 0 stopped by a signal; 1 failure; 64 usage error.`,
		Example: `  # Try it on one host:
  raftlock-sidecar --dev

  # One of five voters. All hosts have the same key file:
  raftlock-sidecar --name a --bind 10.0.0.1 --key-file /etc/raftlock/cluster.key \
      --join 10.0.0.2 --join 10.0.0.3 --initial a,b,c,d,e

  # When all five run for the first time, on one of them:
  raftlock admin init`,
		Args:          noArguments,
		Version:       versionText(),
		SilenceUsage:  true,
		SilenceErrors: true,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if f.test {
				return f.runTest(cmd)
			}
			if _, err := prepare(cmd); err != nil {
				return err
			}
			return f.run(cmd)
		},
	}
	cmd.SetVersionTemplate("{{.Version}}\n")
	cmd.SetFlagErrorFunc(explainFlag)
	cmd.SetGlobalNormalizationFunc(func(_ *pflag.FlagSet, name string) pflag.NormalizedName {
		return pflag.NormalizedName(flagName(name))
	})
	config := newConfig(f, prepare)
	cmd.AddCommand(newVersion(), newKey(), config)
	f.register(cmd.Flags())
	for _, verb := range config.Commands() {
		verb.Flags().SortFlags = false
		verb.Flags().AddFlagSet(cmd.Flags())
	}
	completions(cmd)
	return cmd
}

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
