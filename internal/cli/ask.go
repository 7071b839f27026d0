package cli

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/raftlock/raftlock/internal/runner"
	raftlock "github.com/raftlock/raftlock/sdk/go"
)

func newAsk(g *global) *cobra.Command {
	var why string
	var within time.Duration
	cmd := g.addRequestFlags(&cobra.Command{
		Use:   "ask NAME",
		Short: "Ask the holders of a lock to give it up",
		Long: `Tell the holders of the lock NAME that you want it, and why. They go on holding it
until they release it: their program decides. raftlock run prints the request, and its
command goes on. A lock that was taken with raftlock acquire, raftlock hold or JSON has
no program that listens. raftlock admin force-release takes a lock away.

With --within, the holders are told the time too, and the command waits until they have
given the lock up. Others can have it by then.

Exit status 76: nobody holds the lock. 75: the time of --within is over, and somebody
who was asked still holds it.`,
		Example: `  raftlock ask deploy --why "the hotfix has to go out first"
  raftlock ask deploy --within 5m || sudo raftlock admin force-release deploy`,
		Args:              oneLock,
		ValidArgsFunction: g.lockNames,
		RunE: func(cmd *cobra.Command, args []string) error {
			if cmd.Flags().Changed("within") {
				return g.call(cmd, within, func(ctx context.Context, c *raftlock.Client) error {
					return g.askWithin(ctx, cmd, c, args[0], why, within)
				})
			}
			return g.call(cmd, 0, func(ctx context.Context, c *raftlock.Client) error {
				// Read first: a holder may leave as soon as it is asked.
				info, unread := c.Get(ctx, args[0], raftlock.WithPeople())
				held, err := c.AskRelease(ctx, args[0], why)
				switch {
				case err != nil:
				case g.json:
					err = printJSON(cmd.OutOrStdout(), map[string]bool{"held": held})
					if err == nil && !held {
						err = exit(runner.ExitLost, nil)
					}
				case !held:
					err = exit(runner.ExitLost, fmt.Errorf("nobody holds %q; raftlock acquire or run takes it", args[0]))
				case unread != nil:
					_, err = fmt.Fprintf(cmd.OutOrStdout(), "%s: the holder was asked\n", plain(args[0]))
				default:
					_, err = fmt.Fprintf(cmd.OutOrStdout(), "%s: %s\n", plain(args[0]), askedText(info))
				}
				return err
			})
		},
	})
	cmd.Flags().StringVar(&why, "why", "", "the reason, which the holder sees")
	cmd.Flags().DurationVar(&within, "within", 0, "the time to give the lock up, which the holder sees; wait for so long")
	return cmd
}

// askWithin asks for a lock, and waits until its holders have given it up.
func (g *global) askWithin(ctx context.Context, cmd *cobra.Command, c *raftlock.Client, lock, why string, within time.Duration) error {
	released, err := c.AskReleaseWithin(ctx, lock, why, within)
	switch {
	case err != nil:
		return err
	case g.json:
		if err := printJSON(cmd.OutOrStdout(), map[string]bool{"released": released}); err != nil || released {
			return err
		}
		return exit(runner.ExitNotAcquired, nil)
	case !released:
		return exit(runner.ExitNotAcquired, fmt.Errorf("%q is still held after %v; raftlock admin force-release takes it away", lock, within))
	}
	_, err = fmt.Fprintf(cmd.OutOrStdout(), "%s: nobody who was asked holds it any more\n", plain(lock))
	return err
}

// askedText says how many holders were asked, and how many of them cannot hear it, because they
// hold the lock without a session.
func askedText(l raftlock.LockInfo) string {
	all, deaf := max(1, int(l.Holders)), 0
	for _, h := range l.HeldBy {
		switch {
		case h.Process == "gone":
			all--
		case h.Session == "":
			deaf++
		}
	}
	const nobody = "no program listens for it (it was taken with raftlock acquire, raftlock hold or JSON); raftlock get shows the holder"
	switch {
	case deaf == 0 && all == 1:
		return "the holder was asked"
	case deaf == 0:
		return fmt.Sprintf("%d holders were asked", all)
	case all == 1:
		return "the holder cannot be asked: " + nobody
	default:
		return fmt.Sprintf("%d holders were asked; for %d more, %s", all-deaf, deaf, nobody)
	}
}
