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
	"github.com/raftlock/raftlock/cmd/internal/exitcode"
)

// verbs are the actions that the agent's policy can allow.
var verbs = []string{"take", "read", "force-release"}

func newMay(g *global, a *admin) *cobra.Command {
	req := &raftlockv1.MayRequest{}
	cmd := &cobra.Command{
		Use:   "may USER VERB NAME",
		Short: "Explain what the agent's policy allows a user",
		Long: `Prints the deciding line of the agent's --policy-file. USER is a local user name or UID,
or http for TCP callers. VERB is take, read or force-release.

Exit status 77: denied.`,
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
				return exit(exitcode.Usage, fmt.Errorf("VERB must be take, read or force-release, got %q", args[1]))
			}
			req.Verb, req.Lock, req.Http = args[1], args[2], args[0] == "http"
			if !req.Http {
				var err error
				if req.Uid, req.Groups, err = idsOf(cmd.Context(), args[0]); err != nil {
					return exit(exitcode.Usage, err)
				}
			}
			return a.may(cmd, req)
		},
	}
	cmd.Flags().StringVar(&req.Unit, "unit", "", "the process's systemd unit")
	cmd.Flags().StringVar(&req.Pod, "pod", "", "UID of the process's pod")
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
		err = exit(exitcode.Denied, nil)
	}
	return err
}

// idsOf returns the UID and GIDs of a user. It runs id(1), which also resolves LDAP users. A numeric
// UID need not belong to a known user.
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
		return 0, nil, fmt.Errorf("unknown user %q: USER must be a user name or UID of this host, or http", user)
	}
	return uids[0], groups, nil
}
