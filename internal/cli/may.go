package cli

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	raftlockv1 "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/internal/runner"
)

// verbs are those of the agent's policy.
var verbs = []string{"take", "read", "force-release"}

func newMay(g *global, a *admin) *cobra.Command {
	req := &raftlockv1.MayRequest{}
	cmd := &cobra.Command{
		Use:   "may USER VERB NAME",
		Short: "Explain what the agent's policy allows a user",
		Long: `The answer names the line of the policy (--policy-file of the agent) that decides.

USER is the name or number of a user of this host, or http for callers over TCP. VERB is
take, read or force-release.

Some rules are for systemd units or pods. Give the one in which the process runs with
--unit or --pod.

Exit status 77: the policy does not allow it.`,
		Example: `  raftlock admin may ci take bank/ledger
  raftlock admin may 1000 read bank/ledger --unit bank.service`,
		Args: cobra.ExactArgs(3),
		ValidArgsFunction: func(cmd *cobra.Command, args []string, typed string) ([]string, cobra.ShellCompDirective) {
			switch len(args) {
			case 1:
				return verbs, cobra.ShellCompDirectiveNoFileComp
			case 2:
				return g.lockNames(cmd, nil, typed)
			}
			return nil, cobra.ShellCompDirectiveNoFileComp
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			if !slices.Contains(verbs, args[1]) {
				return exit(runner.ExitUsage, fmt.Errorf("there is no verb %q: give take, read or force-release", args[1]))
			}
			req.Verb, req.Lock, req.Http = args[1], args[2], args[0] == "http"
			if !req.Http {
				var err error
				if req.Uid, req.Groups, err = idsOf(cmd.Context(), args[0]); err != nil {
					return exit(runner.ExitUsage, err)
				}
			}
			return a.may(cmd, req)
		},
	}
	cmd.Flags().StringVar(&req.Unit, "unit", "", "the systemd unit in which the process runs")
	cmd.Flags().StringVar(&req.Pod, "pod", "", "the uid of the pod in which the process runs")
	return cmd
}

func (a *admin) may(cmd *cobra.Command, req *raftlockv1.MayRequest) error {
	var resp *raftlockv1.MayResponse
	err := a.call(cmd, func(ctx context.Context, c raftlockv1.AdminClient) (err error) {
		resp, err = c.May(ctx, req)
		return err
	})
	switch {
	case err != nil:
		return err
	case a.json:
		err = printJSON(cmd.OutOrStdout(), map[string]any{"allowed": resp.GetAllowed(), "text": resp.GetText()})
	default:
		_, err = fmt.Fprintln(cmd.OutOrStdout(), plain(resp.GetText()))
	}
	if err == nil && !resp.GetAllowed() {
		err = exit(runner.ExitDenied, nil)
	}
	return err
}

// idsOf returns the number of a user, and those of its groups. It asks the program id, which
// knows the users of LDAP too. A number need not belong to any user.
func idsOf(ctx context.Context, user string) (uid uint32, groups []uint32, err error) {
	ask := func(what string) (ids []uint32, err error) {
		out, err := exec.CommandContext(ctx, "id", what, "--", user).Output()
		for _, word := range strings.Fields(string(out)) {
			id, wrong := strconv.ParseUint(word, 10, 32)
			ids, err = append(ids, uint32(id)), errors.Join(err, wrong)
		}
		return ids, err
	}
	number, notNumber := strconv.ParseUint(user, 10, 32)
	groups, err = ask("-G")
	if notNumber == nil {
		return uint32(number), groups, nil
	}
	uids, noUser := ask("-u")
	if err = errors.Join(err, noUser); err != nil || len(uids) != 1 {
		return 0, nil, fmt.Errorf("this host knows no user %q: give the name or number of one, or http", user)
	}
	return uids[0], groups, nil
}
