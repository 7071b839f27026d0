package cli

import (
	"cmp"
	"context"
	"crypto/rand"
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
	"github.com/raftlock/raftlock/internal/plainowner"
	"github.com/raftlock/raftlock/internal/traceparent"
	"github.com/raftlock/raftlock/internal/trylimit"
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
	// giveUp is set by limitTry.
	giveUp time.Time
}

func newAcquire(g *global) *cobra.Command {
	a := &acquisition{global: g}
	cmd := g.addRequestFlags(&cobra.Command{
		Use:   "acquire NAME",
		Short: "Acquire a lock and print its fencing token",
		Long: `Send the token with every write, and let the store refuse lower ones.

The lock is held until raftlock release or until its TTL expires, even if your script
dies; raftlock run frees it at once. Only raftlock renew extends it: a second acquire is
refused or waits, even with the same --owner. If the outcome is unknown, the error names
the --request-id with which to repeat the command. See docs/shell.md.`,
		Example: `  token=$(raftlock acquire deploy --wait 1m) || exit
  lock=$(raftlock acquire deploy --shared --json) || exit`,
		SuggestFor:        []string{"lock", "take", "get-lock"},
		Args:              oneLock,
		ValidArgsFunction: g.lockNames,
		RunE: func(cmd *cobra.Command, args []string) error {
			if a.req.TTL == 0 { // raftlock hold renews its lock, so the agent's default does no harm there
				return exit(exitcode.Usage, fmt.Errorf("--ttl must be between %v and %v, got 0; to keep a lock for as long as the work takes, use raftlock run", raftlock.TTLMin, raftlock.TTLMax))
			}
			a.req.Metadata = a.metadata.mergeAndWarn(cmd, nil)
			a.chooseRequestID()
			return a.run(cmd, args[0])
		},
	})
	cmd.Flags().SortFlags = false
	a.addFlags(cmd.Flags())
	return cmd
}

func (a *acquisition) addFlags(f *pflag.FlagSet) {
	f.StringVar(&a.req.Owner, "owner", "", "holder's name (default: a unique one)")
	durationVar(f, &a.req.TTL, "ttl", "", plainTTL, "lease duration; with --wait at least 1s")
	durationVar(f, &a.req.Wait, "wait", "w", 0, "how long to wait for the lock")
	conflictFlag(f, &a.conflict)
	f.BoolVarP(&a.quiet, "quiet", "q", false, "do not report a held lock")
	f.Int32Var(&a.req.Priority, "priority", 0, "queue priority with --wait; higher goes first")
	f.BoolVar(&a.req.Shared, "shared", false, "take a shared (read) lock")
	f.IntVar(&a.req.Permits, "permits", 0, "maximum holders; --json shows the permit's number")
	durationVar(f, &a.req.HoldAtLeast, "hold-at-least", "", 0, "keep the lock this long, even if released earlier")
	a.metadata.addTo(f, "`key=value` for raftlock get")
	f.StringVar(&a.req.RequestID, "request-id", "", "repeat the acquire with this id, and get its hold or its place in the queue")
}

// chooseRequestID fixes the id that all attempts of this command share.
func (a *acquisition) chooseRequestID() { a.req.RequestID = cmp.Or(a.req.RequestID, rand.Text()) }

// howToRepeat is the advice after an unknown outcome.
func (a *acquisition) howToRepeat() string {
	return "repeat the command with --request-id " + quoteName(a.req.RequestID)
}

// howToRelease is the advice for a lock whose token the caller has not been given.
func howToRelease(l raftlock.PlainLock) string {
	flags := fmt.Sprint("--token ", l.Token)
	if l.Shared {
		flags += " --owner " + quoteName(l.Owner)
	}
	return "the lock is held until its TTL ends: raftlock release frees it, with " + flags
}

// check refuses flags that contradict each other, before any request is sent.
func (a *acquisition) check(cmd *cobra.Command) error {
	if err := checkTTL(a.req.TTL); err != nil {
		return err
	}
	if a.req.Wait < 0 {
		return exit(exitcode.Usage, fmt.Errorf("--wait must not be negative, got %v", a.req.Wait))
	}
	if err := checkPermits(cmd, a.req.Permits); err != nil {
		return exit(exitcode.Usage, err)
	}
	if err := errors.Join(runner.RefusePath(a.req.Lock), a.terms().Validate()); err != nil {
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
	ctx, done := interruptible(cmd.Context())
	defer done()
	cmd.SetContext(ctx)
	a.limitTry()
	err := withSignalStatus(ctx, a.printToken(cmd, a.req.TTL, a.req.Wait, func(ctx context.Context, c *raftlock.Client) (raftlock.PlainLock, error) {
		l, err := a.awaitUnlessInterrupted(ctx, c, cmd.ErrOrStderr())
		if err == nil && a.granted != nil {
			err = a.granted(ctx, c, l)
		}
		// Set the signal's exit status now. Otherwise g.explain would wrongly blame a missing agent
		// for the interruption.
		return l, withSignalStatus(ctx, err)
	}))
	if refused, ok := errors.AsType[*exitError](err); ok && refused.code == exitcode.NotAcquired && errors.Is(err, raftlock.ErrHeld) {
		refused.code = a.conflict
		if a.quiet {
			refused.err = nil
		}
	}
	return err
}

// limitTry gives a try with a minimum time one limit for reaching the agent and for its answer, whatever --timeout allows.
func (a *acquisition) limitTry() {
	if a.req.Wait == 0 && a.req.HoldAtLeast > 0 {
		limit := trylimit.Of(a.req.HoldAtLeast)
		a.timeout, a.giveUp = min(a.timeout, limit), time.Now().Add(limit)
	}
}

// awaitUnlessInterrupted is await, but a signal that arrives with the grant wins, as when a suspended
// waiter is killed. The lock is not released, because an earlier command with this request id may use it.
func (a *acquisition) awaitUnlessInterrupted(ctx context.Context, c *raftlock.Client, stderr io.Writer) (raftlock.PlainLock, error) {
	signalled, done := interruptible(context.WithoutCancel(ctx))
	l, err := a.await(ctx, c, stderr)
	runner.FlushSignals()
	done()
	if by, ok := errors.AsType[interruptedBy](context.Cause(signalled)); ok && err == nil {
		err = fmt.Errorf("acquire %q: %w; %s", l.Name, by, howToRelease(l))
	}
	return l, withSignalStatus(signalled, err)
}

// await acquires the lock. While waiting, it prints the holder or other cause of the delay to
// stderr.
func (a *acquisition) await(ctx context.Context, c *raftlock.Client, stderr io.Writer) (raftlock.PlainLock, error) {
	if !a.giveUp.IsZero() {
		var cancel context.CancelFunc
		ctx, cancel = context.WithDeadline(ctx, a.giveUp)
		defer cancel()
	}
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
	next := "it may be held: " + a.howToRepeat()
	if failed, ok := errors.AsType[*exitError](err); ok {
		failed.err = adviseIfUnknown(failed.err, next)
		return l, failed
	}
	return l, adviseWait(adviseIfUnknown(err, next), a.req)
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
	if failed, ok := errors.AsType[*raftlock.Error](err); ok && failed.Applied == raftlock.AppliedUnknown {
		return fmt.Errorf("%w; %s", err, next)
	}
	return err
}

func newRenew(g *global) *cobra.Command {
	req := raftlock.PlainRenew{}
	cmd := g.addRequestFlags(&cobra.Command{
		Use:   "renew NAME --token TOKEN",
		Short: "Renew a lock from raftlock acquire, and print its token",
		Long: `The token stays the same. The TTL can only rise; to shorten it, release and acquire again.
A shared lock needs its --owner too, which raftlock acquire --json prints. Safe to repeat.

Exit status 76: the lock is not held with this token. Stop the work.`,
		Example: `  raftlock renew deploy --token "$token" || exit
  raftlock renew deploy --token "$token" --ttl 5m || exit`,
		Args:              oneLock,
		ValidArgsFunction: g.lockNames,
		RunE: func(cmd *cobra.Command, args []string) error {
			req.Lock = args[0]
			if err := checkGrant(cmd, req.Owner, req.Token); err != nil {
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
	grantFlags(cmd, &req.Owner, &req.Token)
	durationVar(cmd.Flags(), &req.TTL, "ttl", "", 0, "new TTL; a shorter one is ignored with a warning")
	return cmd
}

func newRelease(g *global) *cobra.Command {
	req := raftlock.PlainRelease{}
	cmd := g.addRequestFlags(&cobra.Command{
		Use:   "release NAME --token TOKEN",
		Short: "Release a lock from raftlock acquire or hold",
		Long: `Prints nothing. A shared lock needs its --owner too, which raftlock acquire --json prints.
Safe to repeat, unless that owner may have taken the shared lock again.

Exit status 76: the lock was not held with this token.`,
		SuggestFor: []string{"unlock", "free", "drop"},
		Example: `  token=$(raftlock acquire deploy) || exit
  trap 'raftlock release deploy --token "$token"' EXIT`,
		Args:              oneLock,
		ValidArgsFunction: g.lockNames,
		RunE: func(cmd *cobra.Command, args []string) error {
			req.Lock = args[0]
			if err := checkGrant(cmd, req.Owner, req.Token); err != nil {
				return err
			}
			return g.call(cmd, 0, func(ctx context.Context, c *raftlock.Client) error {
				l, err := c.Release(traceparent.Continue(ctx), req)
				if err != nil || !g.json {
					return adviseIfUnknown(err, "the lock may or may not have been released: repeat the command")
				}
				return printJSON(cmd.OutOrStdout(), l)
			})
		},
	})
	grantFlags(cmd, &req.Owner, &req.Token)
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
			// Do not release the lock: after a renewal or a repeated acquire, it is in use.
			return exit(exitcode.Output, fmt.Errorf("the output could not be written: %w; %s", err, howToRelease(l)))
		}
		return nil
	})
}

// grantFlags adds the flags that select the hold to renew or release.
func grantFlags(cmd *cobra.Command, owner *string, token *uint64) {
	cmd.Flags().Uint64Var(token, "token", 0, "fencing token of the hold")
	cmd.Flags().StringVar(owner, "owner", "", "holder's name; needed only for a shared lock")
}

// checkGrant refuses a renewal or a release that could reach the hold of another run.
func checkGrant(cmd *cobra.Command, owner string, token uint64) error {
	switch {
	case token == 0 && cmd.Flags().Changed("token"):
		return exit(exitcode.Usage, errors.New("--token must be at least 1, got 0; raftlock get shows the token"))
	case token == 0 && !plainowner.Generated(owner):
		return exit(exitcode.Usage, errors.New("--token is missing: only the token tells this run's hold from another's; pass the one that raftlock acquire or hold printed"))
	}
	return nil
}
