//go:build linux && !portable

package cli

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"math"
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
until PID exits; if that holder is killed, the lock expires after its TTL. A second call
is refused or waits, even for the same PID. In a subshell, $$ is still the script's PID.
Save $BASHPID in a variable first: inside $(...) it names a process that ends at once.

Prefer raftlock run. Here only the token protects you if the lock is lost, and children of PID
can outlive the lock. To release early, use raftlock release with the token.`,
		Example: `  token=$(raftlock hold --pid $$ deploy --wait 1m) || exit
  raftlock release deploy --token "$token"`,
		Args: cobra.MatchAll(oneLock, func(cmd *cobra.Command, _ []string) error {
			if !cmd.Flags().Changed("pid") {
				return errors.New("--pid is missing: the process for which the lock is held, such as $$")
			}
			return nil
		}),
		ValidArgsFunction: g.lockNames,
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.runFor(cmd, args[0], pid)
		},
	})
	f := cmd.Flags()
	f.SortFlags = false
	f.IntVar(&pid, "pid", 0, "process to watch; $$ is this shell (required)")
	_ = cmd.MarkFlagRequired("pid") // fails only for an unknown flag
	a.addFlags(f)
	return cmd
}

// runFor takes the lock, starts the background holder, and prints the token.
func (a *acquisition) runFor(cmd *cobra.Command, lock string, pid int) error {
	if pid < 1 || pid > math.MaxInt32 { // the kernel would drop the higher bits
		return exit(exitcode.Usage, fmt.Errorf("--pid %d is out of range; pass the ID of a running process, such as $$ in a shell", pid))
	}
	if pid == os.Getpid() {
		return exit(exitcode.Usage, fmt.Errorf("--pid %d is this command itself, so the lock would be released at once; pass a process that lives as long as the work: "+
			"in a subshell, set me=$BASHPID outside $(...), or use raftlock run", pid))
	}
	process, err := runner.OpenProcess(pid)
	if err != nil {
		return exit(exitcode.Usage, fmt.Errorf("--pid %d: %w; pass the ID of a running process, such as $$ in a shell", pid, err))
	}
	living, done := process.While(cmd.Context())
	defer done()
	a.chooseRequestID()
	if a.req.Owner == "" {
		a.req.Owner = holdOwner(pid, a.req.RequestID)
	}
	a.describe(cmd, pid)
	endsContainer := runner.EndsItsContainer(pid)
	a.granted = func(ctx context.Context, c *raftlock.Client, l raftlock.PlainLock) error {
		err := runner.BackgroundHolder{
			Socket: a.socket, Lock: l.Name, Owner: l.Owner, Token: l.Token, TTL: l.TTL, Deadline: l.Deadline,
		}.Start([]string{"/proc/self/exe", holderCommand}, process)
		if err == nil {
			if endsContainer {
				warn(cmd, fmt.Sprintf("--pid %d is a container's main process, whose exit kills the background holder, "+
					"so the lock will stay taken until its TTL ends; use raftlock run", pid))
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

// holdOwner names the owner of one call of raftlock hold. The PID alone would not do: subshells share $$.
// The first hash tells the process from others with its PID, and is left out if the process cannot be identified.
func holdOwner(pid int, requestID string) string {
	host, _ := os.Hostname() // it is only for people
	sum := sha256.Sum256([]byte(requestID))
	if identity, ok := runner.Identify(pid); ok {
		process := sha256.Sum256([]byte(identity))
		return fmt.Sprintf("pid:%d@%s/%x-%x", pid, host, process[:4], sum[:8])
	}
	return fmt.Sprintf("pid:%d@%s/%x", pid, host, sum[:8])
}

// describe adds the process's PID and command name to the lock's metadata.
func (a *acquisition) describe(cmd *cobra.Command, pid int) {
	metadata := map[string]string{"pid": strconv.Itoa(pid)}
	if name, err := os.ReadFile(fmt.Sprintf("/proc/%d/comm", pid)); err == nil {
		metadata["command"] = strings.ToValidUTF8(strings.TrimSpace(string(name)), "")
	}
	a.req.Metadata = a.metadata.mergeAndWarn(cmd, metadata)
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
