//go:build linux || darwin

package sidecar

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/raftlock/raftlock/agent/daemon"
	"github.com/raftlock/raftlock/agent/daemon/options"
	"github.com/raftlock/raftlock/cmd/internal/version"
)

// withTest lists the flags that --test accepts. None of them leads to another agent.
var withTest = []string{"dev-dir", "policy-file", "limit-rate", "limit-burst", "limit-concurrent", "log-level", "log-format"}

// tempBytesMax is the length of the longest TMPDIR in which a socket's path still fits on macOS.
const tempBytesMax = 55

// runTest runs --test. It reads no settings file and no variables, because those of the developer may
// describe a real cluster.
func (f *flags) runTest(cmd *cobra.Command) (err error) {
	cmd.Flags().Visit(func(flag *pflag.Flag) {
		if flag.Name != "test" && !slices.Contains(withTest, flag.Name) {
			err = errors.Join(err, fmt.Errorf("--%s does not go with --test, which accepts only --%s", flag.Name, strings.Join(withTest, ", --")))
		}
	})
	if !cmd.Flags().Changed("log-level") {
		f.logLevel = "error" // a test causes on purpose what the agent would warn of
	}
	log, logErr := f.logger(cmd.ErrOrStderr())
	if err := errors.Join(err, logErr, f.resolveFile(cmd.Flags(), "", "policy-file")); err != nil {
		return err
	}
	outliveParent()
	dir, err := f.makeTestDirectory()
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, asFailure(os.RemoveAll(dir))) }()
	opt := options.Dev(dir)
	opt.Name, opt.Version, opt.Log, opt.PolicyFile = "test", version.Get().Version, log, f.opt.PolicyFile
	opt.LimitRate, opt.LimitBurst, opt.LimitConcurrent = f.opt.LimitRate, f.opt.LimitBurst, f.opt.LimitConcurrent
	if err := opt.Validate(); err != nil {
		return err
	}
	return asFailure(daemon.RunTest(cmd.Context(), opt, cmd.InOrStdin(), cmd.OutOrStdout()))
}

// outliveParent lets the agent delete its directory however the test runner ends. A signal to the
// runner's process group, even SIGKILL, then only closes the agent's input.
func outliveParent() {
	signal.Notify(make(chan os.Signal, 1), syscall.SIGINT, syscall.SIGTERM) // a second signal does not kill it
	if input, err := os.Stdin.Stat(); err == nil && input.Mode()&(fs.ModeNamedPipe|fs.ModeSocket) != 0 {
		_, _ = syscall.Setsid() // it fails if the agent has a group of its own already
	}
}

// makeTestDirectory makes the directory that --test deletes at its end, so it never returns one that
// has files in it.
func (f *flags) makeTestDirectory() (string, error) {
	if f.devDir == "" {
		temp := os.TempDir()
		if len(temp) > tempBytesMax || !filepath.IsAbs(temp) {
			temp = "/tmp"
		}
		dir, err := os.MkdirTemp(temp, "raftlock-")
		if err != nil {
			return "", failure{fmt.Errorf("make a temporary directory: %w; change TMPDIR, or give --dev-dir", err)}
		}
		return dir, nil
	}
	dir, err := f.devDirectory()
	if err != nil {
		return "", err
	}
	_ = syscall.Rmdir(dir) // an empty one is as good as a new one
	switch err := os.Mkdir(dir, 0o700); {
	case errors.Is(err, fs.ErrExist):
		return "", fmt.Errorf("--dev-dir %s exists, and --test would delete it: give a new or empty directory", dir)
	case err != nil:
		return "", failure{fmt.Errorf("--dev-dir: %w", err)}
	}
	return dir, nil
}
