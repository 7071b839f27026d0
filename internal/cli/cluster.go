package cli

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	raftlockv1 "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/internal/runner"
)

func newVoters(a *admin) *cobra.Command {
	numbers := []string{"1", "3", "5", "7"}
	return &cobra.Command{
		Use:   "voters N",
		Short: "Set how many agents vote",
		Long: `N is 1, 3, 5 or 7. The cluster works as long as a majority of the voters runs: with
3 voters, 1 may fail; with 5, 2.

The leader then makes other agents voters, or takes votes away, one after another.
The command prints what it is going to do, and what keeps it from that. Running the
command again is safe.`,
		Example:           "  raftlock admin voters 5",
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: cobra.FixedCompletions(numbers, cobra.ShellCompDirectiveNoFileComp),
		RunE: func(cmd *cobra.Command, args []string) error {
			n, err := strconv.ParseUint(args[0], 10, 32)
			if err != nil || n%2 == 0 || n > 7 {
				return exit(runner.ExitUsage, fmt.Errorf("%q is no number of voters; give 1, 3, 5 or 7", args[0]))
			}
			var resp *raftlockv1.SetVotersResponse
			err = a.call(cmd, func(ctx context.Context, c raftlockv1.AdminClient) (err error) {
				resp, err = c.SetVoters(ctx, &raftlockv1.SetVotersRequest{Voters: uint32(n)})
				return err
			})
			if err != nil {
				return err
			}
			return a.report(cmd, true, "the cluster is to have "+counted(n, "voter", "voters"), resp.GetOutlook(), map[string]any{"voters": n})
		},
	}
}

func newRemove(a *admin) *cobra.Command {
	return &cobra.Command{
		Use:   "remove NAME",
		Short: "Remove a host that never returns",
		Long: `Use it if a host is gone for good, and you do not want to wait until the leader
replaces it (--replace-after, 10m by default). NAME is the agent's name, or its ID
as raftlock status shows it.

If the agent answers, nothing is done: raftlock admin drain is right then.

Exit status 75: it is not removed yet, and the output says what has to happen first.
Running the command again is safe.`,
		Example:           "  raftlock admin remove n3",
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, args []string) error {
			var resp *raftlockv1.RemoveServerResponse
			err := a.call(cmd, func(ctx context.Context, c raftlockv1.AdminClient) (err error) {
				resp, err = c.RemoveServer(ctx, &raftlockv1.RemoveServerRequest{Name: args[0]})
				return err
			})
			if err != nil {
				return err
			}
			text, outlook := args[0]+" was removed", []string(nil)
			if !resp.GetRemoved() {
				text, outlook = args[0]+" is not removed yet", resp.GetOutlook()
			}
			return a.report(cmd, resp.GetRemoved(), text, outlook, map[string]any{"server_id": resp.GetServerId(), "removed": resp.GetRemoved()})
		},
	}
}

func newFinishUpgrade(a *admin) *cobra.Command {
	var yes bool
	cmd := &cobra.Command{
		Use:   "finish-upgrade",
		Short: "Let the cluster use what is new in the installed release",
		Long: `After an upgrade of all hosts, the cluster works as before, so that you can go back
to the older release. It begins to use what is new after a day, or with this command.

Danger: agents of the older release cannot start on these hosts' data any more.

Exit status 75: it is not finished yet, and the output says what has to happen first.
Running the command again is safe.`,
		Example:           "  raftlock admin finish-upgrade",
		Args:              cobra.NoArgs,
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if !yes && !confirmed(cmd, "There is no way back to the older release afterwards. Type yes to go on: ") {
				return exit(runner.ExitUsage, errors.New("nothing was done; it needs --yes, or the answer yes, typed at a terminal"))
			}
			var resp *raftlockv1.FinishUpgradeResponse
			err := a.call(cmd, func(ctx context.Context, c raftlockv1.AdminClient) (err error) {
				resp, err = c.FinishUpgrade(ctx, &raftlockv1.FinishUpgradeRequest{})
				return err
			})
			if err != nil {
				return err
			}
			finished := resp.GetVersion() == resp.GetVersionPossible()
			text, outlook := fmt.Sprintf("the upgrade is finished: the cluster has version %d", resp.GetVersion()), []string(nil)
			if !finished {
				outlook = resp.GetOutlook()
				text = fmt.Sprintf("the upgrade is not finished yet: the cluster has version %d, and gets %d", resp.GetVersion(), resp.GetVersionPossible())
			}
			return a.report(cmd, finished, text, outlook, map[string]any{
				"cluster_version": resp.GetVersion(), "cluster_version_possible": resp.GetVersionPossible(),
			})
		},
	}
	cmd.Flags().BoolVar(&yes, "yes", false, "do not ask")
	return cmd
}

// report prints what became of an order, and what the leader is going to do now. With --json
// it prints the fields and the outlook. If the order is not carried out yet, the exit status
// says so.
func (a *admin) report(cmd *cobra.Command, done bool, text string, outlook []string, fields map[string]any) error {
	out, err := cmd.OutOrStdout(), error(nil)
	if a.json {
		fields["outlook"] = append([]string{}, outlook...) // [] and not null
		err = printJSON(out, fields)
	} else {
		lines := []string{text}
		for _, line := range outlook {
			lines = append(lines, "  "+line)
		}
		for i, line := range lines {
			lines[i] = plain(line)
		}
		_, err = fmt.Fprintln(out, strings.Join(lines, "\n"))
	}
	switch {
	case err != nil:
		return exit(exitOutput, fmt.Errorf("the agent has answered, but the answer could not be written: %w", err))
	case !done:
		return exit(runner.ExitNotAcquired, nil)
	}
	return nil
}
