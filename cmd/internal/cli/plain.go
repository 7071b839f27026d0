package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/raftlock/raftlock/cmd/internal/console"
	"github.com/raftlock/raftlock/cmd/internal/exitcode"
	"github.com/raftlock/raftlock/cmd/internal/runner"
	"github.com/raftlock/raftlock/internal/traceparent"
	raftlock "github.com/raftlock/raftlock/sdk/go"
)

// plainTTL is the TTL that the agent uses if the request has none.
const plainTTL = 30 * time.Second

// waitTTLMin is the minimum TTL of an acquire that may wait. The agent raises shorter TTLs to it.
const waitTTLMin = time.Second

// acquisition is what raftlock acquire and raftlock hold have in common: most flags, the wait
// for the lock, and the exit statuses.
type acquisition struct {
	*global
	req      raftlock.PlainAcquire
	metadata metadataFlag
	conflict int
	quiet    bool
	// granted is called when the lock is held, before its token is printed. It may be nil.
	granted func(context.Context, *raftlock.Client, raftlock.PlainLock) error
}

func newAcquire(g *global) *cobra.Command {
	a := &acquisition{global: g}
	cmd := g.addRequestFlags(&cobra.Command{
		Use:   "acquire NAME --owner OWNER",
		Short: "Acquire a lock and print its fencing token",
		Long: `Send the token with every write, and let the store refuse lower ones.

The lock is held until raftlock release or until its TTL expires, even if your script
dies; raftlock run frees it at once. Choose a unique owner: jobs with the same owner share
the lock. Repeating the command renews the lock. See docs/shell.md.`,
		Example: `  token=$(raftlock acquire deploy --owner "deploy-$BUILD" --wait 1m) || exit
  lock=$(raftlock acquire deploy --owner "deploy-$BUILD" --json) || exit`,
		SuggestFor:        []string{"lock", "take", "get-lock"},
		Args:              oneLock,
		ValidArgsFunction: g.lockNames,
		RunE: func(cmd *cobra.Command, args []string) error {
			a.req.Metadata = a.metadata.mergeAndWarn(cmd, nil)
			return a.run(cmd, args[0])
		},
	})
	cmd.Flags().SortFlags = false
	ownerFlag(cmd, &a.req.Owner)
	a.addFlags(cmd.Flags())
	return cmd
}

func (a *acquisition) addFlags(f *pflag.FlagSet) {
	durationVar(f, &a.req.TTL, "ttl", "", plainTTL, "lease duration; with --wait at least 1s; 0 means 30s, not forever")
	durationVar(f, &a.req.Wait, "wait", "w", 0, "how long to wait for the lock")
	conflictFlag(f, &a.conflict)
	f.BoolVarP(&a.quiet, "quiet", "q", false, "do not report a held lock")
	f.Int32Var(&a.req.Priority, "priority", 0, "queue priority with --wait; higher goes first")
	f.BoolVar(&a.req.Shared, "shared", false, "take a shared (read) lock")
	f.IntVar(&a.req.Permits, "permits", 0, "maximum holders; --json shows the permit's number")
	durationVar(f, &a.req.HoldAtLeast, "hold-at-least", "", 0, "keep the lock this long, even if released earlier")
	a.metadata.addTo(f, "`key=value` for raftlock get")
	f.StringVar(&a.req.RequestID, "request-id", "", "lets a retry keep its place in the queue (docs/shell.md)")
}

// check refuses flags that contradict each other, before any request is sent.
func (a *acquisition) check(cmd *cobra.Command) error {
	if err := checkExitStatuses(a.conflict); err != nil {
		return exit(exitcode.Usage, fmt.Errorf("--conflict-exit-code: %w", err))
	}
	if err := checkTTL(a.req.TTL); err != nil {
		return err
	}
	if a.req.Wait < 0 {
		return exit(exitcode.Usage, fmt.Errorf("--wait must not be negative, got %v", a.req.Wait))
	}
	if err := checkPermits(cmd, a.req.Permits); err != nil {
		return exit(exitcode.Usage, err)
	}
	if err := a.terms().Validate(); err != nil {
		return exit(exitcode.Usage, err)
	}
	return nil
}

func (a *acquisition) terms() runner.Terms {
	return runner.Terms{Shared: a.req.Shared, Permits: a.req.Permits, AtLeast: a.req.HoldAtLeast}
}

// run takes the lock and prints its token.
func (a *acquisition) run(cmd *cobra.Command, lock string) error {
	a.req.Lock = lock
	if err := a.check(cmd); err != nil {
		return err
	}
	if a.req.TTL == 0 {
		warn(cmd, fmt.Sprintf("--ttl 0 means the default of %v, not forever; pass a TTL between %v and %v", plainTTL, raftlock.TTLMin, raftlock.TTLMax))
	}
	ctx, done := interruptible(cmd.Context())
	defer done()
	cmd.SetContext(ctx)
	err := withSignalStatus(ctx, a.printToken(cmd, a.req.TTL, a.req.Wait, func(ctx context.Context, c *raftlock.Client) (raftlock.PlainLock, error) {
		l, err := a.awaitUnlessInterrupted(ctx, c, cmd.ErrOrStderr())
		if err == nil && a.granted != nil {
			err = a.granted(ctx, c, l)
		}
		// Set the signal's exit status now. Otherwise g.explain would wrongly blame a missing agent
		// for the interruption.
		return l, withSignalStatus(ctx, err)
	}))
	var refused *exitError
	if errors.As(err, &refused) && refused.code == exitcode.NotAcquired && errors.Is(err, raftlock.ErrHeld) {
		refused.code = a.conflict
		if a.quiet {
			refused.err = nil
		}
	}
	return err
}

// awaitUnlessInterrupted is await, but a signal that arrives with the grant wins, as when a suspended
// waiter is killed. The lock is not released, because the same owner may have held it before.
func (a *acquisition) awaitUnlessInterrupted(ctx context.Context, c *raftlock.Client, stderr io.Writer) (raftlock.PlainLock, error) {
	signalled, done := interruptible(context.WithoutCancel(ctx))
	l, err := a.await(ctx, c, stderr)
	runner.FlushSignals()
	done()
	if by, ok := errors.AsType[interruptedBy](context.Cause(signalled)); ok && err == nil {
		err = fmt.Errorf("acquire %q: %w; %q holds it until its TTL ends: repeat the command, or run raftlock release", l.Name, by, l.Owner)
	}
	return l, withSignalStatus(signalled, err)
}

// await acquires the lock. While waiting, it prints the holder or other cause of the delay to
// stderr.
func (a *acquisition) await(ctx context.Context, c *raftlock.Client, stderr io.Writer) (raftlock.PlainLock, error) {
	waiting, over := context.WithCancel(ctx)
	var notice sync.WaitGroup
	var refused atomic.Bool
	if a.req.Wait > 0 && !a.quiet {
		log := console.OpenLog(stderr)
		defer log.Close()
		w := runner.Waiting{Client: c, Socket: func() string { return a.socket }, Lock: a.req.Lock, Log: log}
		w.Admitted = func() bool { return !refused.Load() }
		notice.Go(func() { w.Report(waiting) })
	}
	l, err := acquireOrWait(ctx, c, a.req, &refused)
	over()
	notice.Wait()
	if by, ok := errors.AsType[interruptedBy](context.Cause(ctx)); ok && err != nil {
		err = explained{fmt.Sprintf("acquire %q: %v", a.req.Lock, by), err} // the SDK's text blames the agent
	}
	if errors.Is(err, raftlock.ErrHeld) && (a.req.Shared || a.req.Permits > 0) && !a.quiet {
		info, _ := c.Get(ctx, a.req.Lock, raftlock.WithPeople()) // if this fails, the error is only less detailed
		if blocked := runner.BlockedText(info, a.terms()); blocked != "" {
			return l, exit(exitcode.NotAcquired, explained{fmt.Sprintf("acquire %q: %s", a.req.Lock, blocked), err})
		}
	}
	return l, adviseWait(adviseIfUnknown(err, fmt.Sprintf("%q may hold it: repeat the command, or run raftlock release", a.req.Owner)), a.req)
}

// explained wraps an error and replaces its message.
type explained struct {
	text  string
	cause error
}

func (e explained) Error() string { return e.text }

func (e explained) Unwrap() error { return e.cause }

// adviseWait appends a hint about --wait to an ErrHeld.
func adviseWait(err error, req raftlock.PlainAcquire) error {
	switch {
	case !errors.Is(err, raftlock.ErrHeld):
		return err
	case req.Wait == 0:
		return fmt.Errorf("%w (--wait 1m)", err)
	}
	return fmt.Errorf("%w (more than --wait %v)", err, req.Wait)
}

// adviseIfUnknown appends the advice next to err if the request may or may not have been applied.
func adviseIfUnknown(err error, next string) error {
	var failed *raftlock.Error
	if errors.As(err, &failed) && failed.Applied == raftlock.AppliedUnknown {
		return fmt.Errorf("%w; %s", err, next)
	}
	return err
}

func newRenew(g *global) *cobra.Command {
	req := raftlock.PlainRenew{}
	cmd := g.addRequestFlags(&cobra.Command{
		Use:   "renew NAME --owner OWNER",
		Short: "Renew a lock from raftlock acquire, and print its token",
		Long: `The token stays the same. The TTL can only rise, because other processes of OWNER may rely
on it; to shorten it, release and acquire again. Safe to repeat.

Exit status 76: OWNER does not hold the lock, or not with this token. Stop the work.`,
		Example: `  raftlock renew deploy --owner "deploy-$BUILD" --token "$token" || exit
  raftlock renew deploy --owner "deploy-$BUILD" --ttl 5m || exit`,
		Args:              oneLock,
		ValidArgsFunction: g.lockNames,
		RunE: func(cmd *cobra.Command, args []string) error {
			req.Lock = args[0]
			if err := checkToken(cmd, req.Token); err != nil {
				return err
			}
			if err := checkTTL(req.TTL); err != nil {
				return err
			}
			return g.printToken(cmd, req.TTL, 0, func(ctx context.Context, c *raftlock.Client) (raftlock.PlainLock, error) {
				l, err := c.Renew(ctx, req)
				return l, adviseIfUnknown(err, "the lock may or may not have been renewed: repeat the command")
			})
		},
	})
	ownerFlag(cmd, &req.Owner)
	durationVar(cmd.Flags(), &req.TTL, "ttl", "", 0, "new TTL; a shorter one is ignored with a warning")
	tokenFlag(cmd, &req.Token)
	return cmd
}

func newRelease(g *global) *cobra.Command {
	req := raftlock.PlainRelease{}
	cmd := g.addRequestFlags(&cobra.Command{
		Use:   "release NAME --owner OWNER",
		Short: "Release a lock from raftlock acquire or hold",
		Long: `Prints nothing. Safe to repeat if each acquisition has a new OWNER. Otherwise a repeat can
release a lock that OWNER has acquired again, even with --token.

Exit status 76: OWNER did not hold the lock, or not with this token.`,
		SuggestFor: []string{"unlock", "free", "drop"},
		Example: `  raftlock release deploy --owner "deploy-$BUILD" --token "$token"
  trap 'raftlock release deploy --owner "deploy-$BUILD"' EXIT`,
		Args:              oneLock,
		ValidArgsFunction: g.lockNames,
		RunE: func(cmd *cobra.Command, args []string) error {
			req.Lock = args[0]
			if err := checkToken(cmd, req.Token); err != nil {
				return err
			}
			return g.call(cmd, 0, func(ctx context.Context, c *raftlock.Client) error {
				l, err := c.Release(traceparent.Continue(ctx), req)
				if err != nil || !g.json {
					return adviseIfUnknown(err, "the lock may or may not have been released: check with raftlock get, or repeat the command with --token")
				}
				return printJSON(cmd.OutOrStdout(), l)
			})
		},
	})
	ownerFlag(cmd, &req.Owner)
	tokenFlag(cmd, &req.Token)
	return cmd
}

// printToken calls ask, which takes or renews a lock. It prints the lock's token, or with
// --json the whole answer. ttl is the value of --ttl.
func (g *global) printToken(cmd *cobra.Command, ttl, longer time.Duration, ask func(context.Context, *raftlock.Client) (raftlock.PlainLock, error)) error {
	console.SurviveLostOutput()
	return g.call(cmd, longer, func(ctx context.Context, c *raftlock.Client) error {
		l, err := ask(ctx, c)
		if err != nil {
			return err
		}
		if cmd.Flags().Changed("ttl") && ttl > 0 && l.TTL > ttl && (longer == 0 || l.TTL > waitTTLMin) {
			log := console.OpenLog(cmd.ErrOrStderr())
			defer log.Close()
			_, _ = fmt.Fprintf(log, "raftlock: --ttl %v is ignored: %q keeps its TTL of %v, because the TTL of a held lock only rises; to shorten it, release the lock and acquire it again\n", ttl, l.Name, l.TTL)
		}
		if g.json {
			err = printJSON(cmd.OutOrStdout(), l)
		} else {
			_, err = fmt.Fprintln(cmd.OutOrStdout(), l.Token)
		}
		if err != nil {
			// Do not release the lock: the same owner may have held it before this command, and may
			// still be using it.
			return exit(exitcode.Output, fmt.Errorf("the output could not be written: %w; %q holds %q with token %d: raftlock release frees it", err, l.Owner, l.Name, l.Token))
		}
		return nil
	})
}

func ownerFlag(cmd *cobra.Command, owner *string) {
	cmd.Flags().StringVar(owner, "owner", "", "holder's name (required)")
	// MarkFlagRequired fails only for a flag that does not exist.
	_ = cmd.MarkFlagRequired("owner")
}

func tokenFlag(cmd *cobra.Command, token *uint64) {
	cmd.Flags().Uint64Var(token, "token", 0, "only if held with this token")
}

// checkToken refuses --token 0, which no grant has. If a script's token variable is 0, that must
// not mean "any token".
func checkToken(cmd *cobra.Command, token uint64) error {
	if token == 0 && cmd.Flags().Changed("token") {
		return exit(exitcode.Usage, errors.New("--token must be at least 1, got 0; raftlock get shows the token"))
	}
	return nil
}
