//go:build linux && !portable

package cli

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"os"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/raftlock/raftlock/cmd/internal/exitcode"
	"github.com/raftlock/raftlock/cmd/internal/runner"
	"github.com/raftlock/raftlock/internal/traceparent"
	raftlock "github.com/raftlock/raftlock/sdk/go"
)

func newHold(g *global) *cobra.Command {
	a := &acquisition{global: g}
	var pid int
	cmd := g.addRequestFlags(&cobra.Command{
		Use:   "hold --pid PID NAME",
		Short: "Hold a lock until a process exits",
		Long: `Acquire the lock, print its fencing token and return. A background holder renews the lock
until PID exits; if that holder is killed, the lock expires after its TTL. Repeating it
for the same PID is safe, but prints a warning: in a subshell, $$ is still the script's PID.

Prefer raftlock run. Here only the token protects you if the lock is lost, and children of PID
can outlive the lock. To release early, set a unique --owner and use raftlock release:
jobs with the same owner share the lock, and the first to end releases it.`,
		Example: `  token=$(raftlock hold --pid $$ deploy --wait 1m) || exit
  raftlock hold --pid $$ --owner "deploy-$BUILD" deploy || exit
  raftlock release --owner "deploy-$BUILD" deploy`,
		Args:              oneLock,
		ValidArgsFunction: g.lockNames,
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.runFor(cmd, args[0], pid)
		},
	})
	f := cmd.Flags()
	f.SortFlags = false
	f.IntVar(&pid, "pid", 0, "process to watch; $$ is this shell (required)")
	_ = cmd.MarkFlagRequired("pid") // fails only for an unknown flag
	f.StringVar(&a.req.Owner, "owner", "", "holder's name (default: unique to PID)")
	a.addFlags(f)
	return cmd
}

// runFor takes the lock, starts the background holder, and prints the token.
func (a *acquisition) runFor(cmd *cobra.Command, lock string, pid int) error {
	process, err := runner.OpenProcess(pid)
	if err != nil {
		return exit(exitcode.Usage, fmt.Errorf("--pid %d: %w; pass the ID of a running process, such as $$ in a shell", pid, err))
	}
	living, done := process.While(cmd.Context())
	defer done()
	if !cmd.Flags().Changed("owner") {
		if a.req.Owner, err = runner.NameProcess(pid); err != nil {
			return exit(exitcode.Usage, fmt.Errorf("%w; choose a name for the lock's holder with --owner", err))
		}
	}
	a.describe(cmd, pid)
	useless := uselessPID(pid)
	a.granted = func(ctx context.Context, c *raftlock.Client, l raftlock.PlainLock) error {
		err := runner.BackgroundHolder{
			Socket: a.socket, Lock: l.Name, Owner: l.Owner, Token: l.Token, TTL: l.TTL, Deadline: l.Deadline,
		}.Start([]string{"/proc/self/exe", holderCommand}, process)
		if err == nil {
			warn(cmd, useless)
			if heldEarlier(ctx, c, l, a.req.Metadata) {
				warn(cmd, sharedText(l, cmd.Flags().Changed("owner")))
			}
			return nil
		}
		if _, failed := c.Release(traceparent.Continue(ctx), raftlock.PlainRelease{Lock: l.Name, Owner: l.Owner, Token: l.Token}); failed != nil {
			return exit(exitcode.NotAcquired, fmt.Errorf("%w; the release failed too (%v), so the lock may stay taken until its TTL ends", err, failed))
		}
		return exit(exitcode.NotAcquired, fmt.Errorf("%w; the lock was released, try again later", err))
	}
	cmd.SetContext(living)
	err = a.run(cmd, lock)
	if err != nil && living.Err() != nil {
		return exit(exitcode.Lost, fmt.Errorf("process %d has ended while waiting for the lock; if the lock was just granted, it expires after its TTL", pid))
	}
	return err
}

// requestKey is the key of the request id in the metadata.
const requestKey = "request-id"

// describe adds the process's PID and command name to the lock's metadata. If there is room, it also
// adds the request id, by which heldEarlier knows this command's hold.
func (a *acquisition) describe(cmd *cobra.Command, pid int) {
	metadata := map[string]string{"pid": strconv.Itoa(pid)}
	if name, err := os.ReadFile(fmt.Sprintf("/proc/%d/comm", pid)); err == nil {
		metadata["command"] = strings.ToValidUTF8(strings.TrimSpace(string(name)), "")
	}
	metadata = a.metadata.mergeAndWarn(cmd, metadata)
	a.req.RequestID = cmp.Or(a.req.RequestID, rand.Text())
	size := metadataSize(metadata) + len(requestKey) + len(a.req.RequestID)
	if _, given := metadata[requestKey]; !given && size <= metadataBytesMax {
		metadata[requestKey] = a.req.RequestID
	}
	a.req.Metadata = metadata
}

// holderCommand is the hidden command that runs a [runner.BackgroundHolder].
const holderCommand = "__holder"

func newBackgroundHolder() *cobra.Command {
	return &cobra.Command{
		Use:    holderCommand + " CONFIG",
		Hidden: true,
		Args:   cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return exit(runner.RunBackgroundHolder(cmd.Context(), args[0]))
		},
	}
}
