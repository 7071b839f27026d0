//go:build linux

package cli

import (
	"context"
	"errors"
	"io"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/raftlock/raftlock/cmd/internal/exitcode"
	raftlock "github.com/raftlock/raftlock/sdk/go"
)

func newTop(g *global) *cobra.Command {
	return &cobra.Command{
		Use:   "top [PREFIX]",
		Short: "Show the cluster and its locks, live",
		Long: `Shows agents, leader, quorum, locks under PREFIX (most waiters first) and recent changes.
q or Ctrl-C quits. Without a terminal it prints once, without changes. NO_COLOR disables colours.

Holders that each wait for the other's lock may be in a deadlock, but need not be: "waits for"
is about a whole session, so independent threads or tasks of one client look the same.`,
		SuggestFor: []string{"dashboard", "monitor"},
		Example: `  raftlock top
  raftlock top backup/`,
		Args:              cobra.MaximumNArgs(1),
		ValidArgsFunction: g.lockNames,
		RunE: func(cmd *cobra.Command, args []string) error {
			o := &overview{prefix: strings.Join(args, "")}
			if out, ok := cmd.OutOrStdout().(*os.File); ok && isTerminal(out) && os.Getenv("TERM") != "dumb" {
				return g.top(cmd, o, out)
			}
			g.timeout = topTimeout
			return g.callWithin(cmd, readConnectTimeout, topTimeout, func(ctx context.Context, c *raftlock.Client) error {
				if err := o.askStatus(ctx, c); err != nil {
					return err
				}
				err := o.askLocks(ctx, c)
				_, failed := io.WriteString(cmd.OutOrStdout(), o.frame(time.Now(), 0, 0).text())
				return errors.Join(err, failed)
			})
		},
	}
}

// top redraws the overview until q is pressed or a signal arrives.
func (g *global) top(cmd *cobra.Command, o *overview, out *os.File) error {
	if err := g.reach(cmd.Context(), readConnectTimeout); err != nil {
		return err
	}
	client, err := raftlock.NewClient(raftlock.WithSocket(g.socket))
	if err != nil {
		return g.explain(err)
	}
	defer client.Close()
	s, err := openScreen(os.Stdin, out)
	if err != nil {
		return exit(exitcode.Output, err)
	}
	defer s.close()
	ctx, done := interruptible(cmd.Context())
	defer done()
	ctx, leave := context.WithCancel(ctx)
	var others sync.WaitGroup
	defer func() { leave(); others.Wait() }()
	others.Go(func() { o.follow(ctx, client) })
	others.Go(func() { o.ask(ctx, client) })
	others.Go(func() {
		if s.awaitKey(ctx, 'q') {
			leave()
		}
	})
	tick := time.NewTicker(drawInterval)
	defer tick.Stop()
	for {
		width, height := s.size()
		if err := s.draw(o.frame(time.Now(), width, height)); err != nil {
			return exit(exitcode.Output, err)
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			if by, ok := errors.AsType[interruptedBy](context.Cause(ctx)); ok {
				return exit(exitcode.Signal+int(by.signal), nil)
			}
			return nil
		}
	}
}
