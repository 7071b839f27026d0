package cli

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"text/tabwriter"

	"github.com/spf13/cobra"

	"github.com/raftlock/raftlock/internal/finding"
	raftlock "github.com/raftlock/raftlock/sdk/go"
)

func newMembers(g *global) *cobra.Command {
	a, tenant := &admin{}, ""
	cmd := g.addRequestFlags(&cobra.Command{
		Use:   "members",
		Short: "List the agents of the cluster",
		Long: `Works without a quorum. Each column is one word, or "-" if unknown. Zones (if set),
versions (if they differ), --prefer-leader and machines (if set) come last.
--json prints an array, with the whole ids. With --tenant it uses --admin-socket, and otherwise --socket.`,
		SuggestFor: []string{"nodes", "agents", "peers"},
		Example: `  raftlock members
  raftlock members --json | jq -r '.[] | select(.alive | not) | .name'`,
		Args:              cobra.NoArgs,
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if cmd.Flags().Changed("tenant") {
				a.json, a.timeout = g.json, g.timeout
				return a.listSidecars(cmd, tenant)
			}
			return g.read(cmd, func(ctx context.Context, c *raftlock.Client) error {
				s, err := c.Status(ctx)
				if err != nil {
					return err
				}
				if g.json {
					return printJSON(cmd.OutOrStdout(), s.Nodes)
				}
				return printMembers(cmd.OutOrStdout(), s.Nodes)
			})
		},
	})
	cmd.Flags().StringVar(&tenant, "tenant", "", "list this tenant's connected agents instead; needs a leader and the admin socket")
	a.addSocketFlag(cmd.Flags())
	return cmd
}

func printMembers(w io.Writer, nodes []raftlock.Node) error {
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	more := columns(nodes)
	fmt.Fprint(t, "NAME\tROLE\tLEADER\tADDRESS\tALIVE\tID")
	printColumns(t, more, nil)
	for _, n := range nodes {
		leader, alive := "-", "no"
		if n.Leader {
			leader = "leader"
		}
		if n.Alive {
			alive = "yes"
		}
		fmt.Fprintf(t, "%s\t%s\t%s\t%s\t%s\t%s", plain(finding.Called(n.Name, n.ServerID)), n.Role, leader,
			cmp.Or(plain(n.Address), "-"), alive, shortID(n))
		printColumns(t, more, &n)
	}
	return t.Flush()
}
