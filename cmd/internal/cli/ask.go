package cli

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/raftlock/raftlock/cmd/internal/exitcode"
	raftlock "github.com/raftlock/raftlock/sdk/go"
)

func newAsk(g *global) *cobra.Command {
	var why string
	var within time.Duration
	cmd := g.addRequestFlags(&cobra.Command{
		Use:   "ask NAME",
		Short: "Ask a lock's holders to release it",
		Long: `The holder's program decides whether to release the lock. raftlock run only prints the
request, and locks taken with acquire, hold or JSON have no listener. To revoke a lock,
use raftlock admin force-release.

Exit status 76: the lock is not held; with --within, that is a success. 75: a holder that was
asked still has it after --within, or the cluster is unavailable. Test for 75 before you
revoke: a typing error fails too, with 64.`,
		Example: `  raftlock ask deploy --why "the hotfix has to go out first"
  raftlock ask deploy --within 5m; if [ $? = 75 ]; then sudo raftlock admin force-release deploy; fi`,
		Args:              oneLock,
		ValidArgsFunction: g.lockNames,
		RunE: func(cmd *cobra.Command, args []string) error {
			if cmd.Flags().Changed("within") {
				return g.call(cmd, within, func(ctx context.Context, c *raftlock.Client) error {
					return g.askWithin(ctx, cmd, c, args[0], why, within)
				})
			}
			return g.call(cmd, 0, func(ctx context.Context, c *raftlock.Client) error {
				// Read the holders before asking, because a holder may release the lock as soon as
				// it is asked.
				info, unread := c.Get(ctx, args[0], raftlock.WithPeople())
				held, err := c.AskRelease(ctx, args[0], why)
				switch {
				case err != nil:
				case g.json:
					err = printJSON(cmd.OutOrStdout(), map[string]bool{"held": held})
					if err == nil && !held {
						err = exit(exitcode.Lost, nil)
					}
				case !held:
					err = exit(exitcode.Lost, fmt.Errorf("nobody holds %q; to take the lock, use raftlock acquire or raftlock run", args[0]))
				case unread != nil:
					_, err = fmt.Fprintf(cmd.OutOrStdout(), "%s: the holder was asked\n", quoteName(args[0]))
				default:
					_, err = fmt.Fprintf(cmd.OutOrStdout(), "%s: %s\n", quoteName(args[0]), askedText(info))
				}
				return err
			})
		},
	})
	cmd.Flags().StringVar(&why, "why", "", "reason, shown to the holders")
	durationVar(cmd.Flags(), &within, "within", "", 0, "wait this long for the release, and tell the holders so; a waiter may get the lock next")
	return cmd
}

// askWithin asks a lock's holders to release it, and waits up to within for them to do so.
func (g *global) askWithin(ctx context.Context, cmd *cobra.Command, c *raftlock.Client, lock, why string, within time.Duration) error {
	released, err := c.AskReleaseWithin(ctx, lock, why, within)
	switch {
	case err != nil:
		return err
	case g.json:
		if err := printJSON(cmd.OutOrStdout(), map[string]bool{"released": released}); err != nil || released {
			return err
		}
		return exit(exitcode.NotAcquired, nil)
	case !released:
		return exit(exitcode.NotAcquired, fmt.Errorf("%q is still held after %v; raftlock admin force-release takes it away", lock, within))
	}
	_, err = fmt.Fprintf(cmd.OutOrStdout(), "%s: nobody who was asked holds it any more\n", quoteName(lock))
	return err
}

// askedText reports how many holders were asked, and how many cannot be notified because they have no
// session.
func askedText(l raftlock.LockInfo) string {
	all, sessionless := max(1, int(l.Holders)), 0
	for _, h := range l.HeldBy {
		switch {
		case h.Process == "gone":
			all--
		case h.Session == "":
			sessionless++
		}
	}
	const nobody = "no program listens for it (it was taken with raftlock acquire, raftlock hold or JSON); raftlock get shows the holder"
	switch {
	case sessionless == 0 && all == 1:
		return "the holder was asked"
	case sessionless == 0:
		return fmt.Sprintf("%d holders were asked", all)
	case all == 1:
		return "the holder cannot be asked: " + nobody
	default:
		return fmt.Sprintf("%d holders were asked; for %d more, %s", all-sessionless, sessionless, nobody)
	}
}
