//go:build linux

package cli

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/raftlock/raftlock/internal/runner"
	raftlock "github.com/raftlock/raftlock/sdk/go"
)

func newHold(g *global) *cobra.Command {
	a := &acquisition{global: g}
	var pid int
	cmd := g.addRequestFlags(&cobra.Command{
		Use:   "hold --pid PID NAME",
		Short: "Hold a lock for as long as a process lives",
		Long: `Take the lock NAME, print its fencing token, and return. A process in the background
renews the lock until the process PID ends, and then releases it. This is for scripts
and CI steps that cannot wrap their work in raftlock run, which guarantees more:

- Nobody stops the work if the lock is lost. Send the token with every write, and let
  the store refuse lower ones.
- A child of PID may go on working after PID has ended and the lock is free.
- If the process in the background is killed, the lock is free when its TTL has passed.

To release the lock earlier, choose an owner for it, and run raftlock release with the
same owner. Choose one that no other job uses: jobs with the same owner share the lock,
and the first one that ends releases it. Running the command again for the same PID is
safe.`,
		Example: `  token=$(raftlock hold --pid $$ deploy --wait 1m) || exit
  raftlock hold --pid $$ --owner "deploy-$BUILD" deploy
  raftlock release --owner "deploy-$BUILD" deploy`,
		Args:              oneLock,
		ValidArgsFunction: g.lockNames,
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.runFor(cmd, args[0], pid)
		},
	})
	f := cmd.Flags()
	f.SortFlags = false
	f.IntVar(&pid, "pid", 0, "the process for which the lock is held; $$ is the shell itself (required)")
	_ = cmd.MarkFlagRequired("pid") // it fails only for a flag that does not exist
	f.StringVar(&a.req.Owner, "owner", "", "who holds the lock: a name of your choice (default: one that only PID has)")
	a.addFlags(f)
	return cmd
}

// runFor takes the lock, starts the keeper for the process, and prints the token.
func (a *acquisition) runFor(cmd *cobra.Command, lock string, pid int) error {
	process, err := runner.OpenProcess(pid)
	if err != nil {
		return exit(runner.ExitUsage, fmt.Errorf("--pid %d: %w; give the id of a running process, such as $$ in a shell", pid, err))
	}
	living, done := process.While(cmd.Context())
	defer done()
	if !cmd.Flags().Changed("owner") {
		if a.req.Owner, err = runner.NameProcess(pid); err != nil {
			return exit(runner.ExitUsage, fmt.Errorf("%w; choose a name for the lock's holder with --owner", err))
		}
	}
	a.describe(pid)
	a.granted = func(ctx context.Context, c *raftlock.Client, l raftlock.PlainLock) error {
		err := runner.StartKeeper([]string{"/proc/self/exe", keeperVerb}, runner.Keeping{
			Socket: a.socket, Lock: l.Name, Owner: l.Owner, Token: l.Token, TTL: l.TTL, Deadline: l.Deadline,
		}, process)
		if err == nil {
			return nil
		}
		_, released := c.Release(ctx, raftlock.PlainRelease{Lock: l.Name, Owner: l.Owner, Token: l.Token})
		return exit(runner.ExitNotAcquired, fmt.Errorf("%w; the lock is not held, try again later", errors.Join(err, released)))
	}
	cmd.SetContext(living)
	err = a.run(cmd, lock)
	if err != nil && living.Err() != nil {
		return exit(runner.ExitLost, fmt.Errorf("process %d has ended, so nobody needs the lock; if it was granted at that moment, it is free when its TTL has passed", pid))
	}
	return err
}

// describe adds metadata by which people can find the process.
func (a *acquisition) describe(pid int) {
	metadata := map[string]string{"pid": strconv.Itoa(pid)}
	if name, err := os.ReadFile(fmt.Sprintf("/proc/%d/comm", pid)); err == nil {
		metadata["command"] = strings.ToValidUTF8(strings.TrimSpace(string(name)), "")
	}
	maps.Copy(metadata, a.req.Metadata)
	a.req.Metadata = metadata
}

// keeperVerb is the hidden command that keeps a lock in the background (see internal/runner).
const keeperVerb = "__keep"

func newKeeper() *cobra.Command {
	return &cobra.Command{
		Use:    keeperVerb + " WORK",
		Hidden: true,
		Args:   cobra.ExactArgs(1),
		RunE:   func(cmd *cobra.Command, args []string) error { return exit(runner.Keep(cmd.Context(), args[0])) },
	}
}
