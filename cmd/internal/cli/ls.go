package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"maps"
	"math"
	"slices"
	"strings"
	"text/tabwriter"

	"github.com/spf13/cobra"

	"github.com/raftlock/raftlock/cmd/internal/exitcode"
	raftlock "github.com/raftlock/raftlock/sdk/go"
)

// listMax is how many locks ls prints without --all.
const listMax = 1000

// Sizes of the pages that ls asks for. An agent returns at most pageMax locks at once. Without pageMin, a
// small --limit would need very many pages if --user, --held or --expiring drops most locks.
const (
	pageMin = 100
	pageMax = 1000
)

// listing is the command ls with its flags.
type listing struct {
	*global
	filter                   raftlock.Filter
	metadata                 metadataFlag
	user                     string
	stale, all, long, byUser bool
	limit                    int
}

func newLs(g *global) *cobra.Command {
	ls := &listing{global: g}
	f := &ls.filter
	cmd := g.addRequestFlags(&cobra.Command{
		Use:   "ls [PREFIX]",
		Short: "List held and awaited locks",
		Long: `Locks are sorted by name, and must match all filters. --json prints an array.
--timeout applies to each page of up to 1000 locks.
A name with invisible characters or outer spaces is shown as $'...', which bash and zsh read.`,
		SuggestFor: []string{"list", "locks"},
		Example: `  raftlock ls backup/
  raftlock ls --contested --long
  raftlock ls --pattern '*/db?' --owner uid:1000@web-1 --json
  raftlock ls --by-user`,
		Args:              cobra.MaximumNArgs(1),
		ValidArgsFunction: g.lockNames,
		RunE: func(cmd *cobra.Command, args []string) error {
			f.Prefix = strings.Join(args, "")
			if err := ls.check(cmd); err != nil {
				return exit(exitcode.Usage, err)
			}
			f.Metadata = ls.metadata.mergeAndWarn(cmd, nil)
			if ls.all || ls.byUser {
				ls.limit = math.MaxInt
			}
			show := ls.showLocks
			if ls.byUser {
				show = ls.showUsers
			}
			return g.withClient(cmd, g.readersPatience(cmd), func(c *raftlock.Client) error { return show(cmd, ls.locks(cmd.Context(), c)) })
		},
	})
	cmd.Flags().BoolVar(&f.Contested, "contested", false, "only locks with waiters")
	durationVar(cmd.Flags(), &f.Expiring, "expiring", "", 0, "only locks that expire within this time unless renewed")
	cmd.Flags().StringVar(&f.Owner, "owner", "", "only this owner's locks (uid:1000@web-1)")
	cmd.Flags().StringVar(&ls.user, "user", "", "only locks that this user took, under any owner name (uid:1000@web-1)")
	cmd.Flags().BoolVar(&f.Held, "held", false, "omit locks only kept by --hold-at-least")
	ls.metadata.addTo(cmd.Flags(), "only holders with this `key=value`")
	cmd.Flags().StringVar(&f.Pattern, "pattern", "", "only names that match (wildcards: * and ?)")
	cmd.Flags().BoolVar(&ls.all, "all", false, "no limit; overrides --limit")
	cmd.Flags().IntVar(&ls.limit, "limit", listMax, "maximum number of locks")
	cmd.Flags().StringVar(&f.After, "after", "", "start after this name")
	cmd.Flags().BoolVarP(&ls.long, "long", "l", false, "show up to ten holders and waiters per lock")
	cmd.Flags().BoolVar(&ls.byUser, "by-user", false, "count the holds of each user in all matching locks, the most first")
	staleFlag(cmd, &ls.stale)
	return cmd
}

func (ls *listing) check(cmd *cobra.Command) error {
	switch {
	case ls.filter.Expiring < 0:
		return fmt.Errorf("--expiring must not be negative, got %v", ls.filter.Expiring)
	case ls.limit < 1:
		return fmt.Errorf("--limit must be at least 1, got %d", ls.limit)
	case ls.byUser && (ls.long || cmd.Flags().Changed("limit")):
		return errors.New("--by-user counts all matching locks, and cannot be combined with --long or --limit")
	}
	return nil
}

// locks iterates over the matching locks. Each page has --timeout to itself. If there is an error,
// it is the last value.
func (ls *listing) locks(ctx context.Context, c *raftlock.Client) iter.Seq2[raftlock.LockInfo, error] {
	return func(yield func(raftlock.LockInfo, error) bool) {
		for f, wanted := ls.filter, ls.limit; ; {
			f.Limit = min(max(wanted, pageMin), pageMax)
			page, err := ls.page(ctx, c, f)
			if err != nil {
				yield(raftlock.LockInfo{}, err)
				return
			}
			for _, l := range page.Locks {
				if ls.user != "" && !slices.ContainsFunc(holders(l), ls.wants) {
					continue
				}
				if wanted--; !yield(l, nil) {
					return
				}
			}
			if f.After = page.Next; f.After == "" {
				return
			}
		}
	}
}

func (ls *listing) page(ctx context.Context, c *raftlock.Client, f raftlock.Filter) (raftlock.Page, error) {
	ctx, cancel := context.WithTimeout(ctx, ls.timeout)
	defer cancel()
	opts := options(ls.stale)
	if ls.long {
		opts = append(opts, raftlock.WithPeople())
	}
	page, err := c.List(ctx, f, opts...)
	if err == nil && page.Next != "" && page.Next <= f.After {
		err = fmt.Errorf("list locks: pagination does not advance: the page after %q leads back to %q", f.After, page.Next)
	}
	return page, err
}

// wants applies --user.
func (ls *listing) wants(h raftlock.Holder) bool { return ls.user == "" || h.User == ls.user }

// holders returns the holders of a lock, also if the answer lists none because there is only one.
func holders(l raftlock.LockInfo) []raftlock.Holder {
	if len(l.HeldBy) > 0 {
		return l.HeldBy
	}
	h := raftlock.Holder{Owner: l.Owner, User: l.User, Session: l.Session}
	if isKept(l) {
		h.Process = "gone"
	}
	return []raftlock.Holder{h}
}

func (ls *listing) showLocks(cmd *cobra.Command, matching iter.Seq2[raftlock.LockInfo, error]) error {
	format, shown := ls.format(cmd.OutOrStdout()), 0
	for l, err := range matching {
		if err != nil {
			return err
		}
		if shown == ls.limit {
			_, _ = fmt.Fprintf(cmd.ErrOrStderr(), "raftlock: there are more than %d locks; use --all to list them all, --after for the next page, or a prefix\n", ls.limit)
			break
		}
		if err := format.add(l); err != nil {
			return err
		}
		shown++
	}
	return format.flush()
}

func (ls *listing) format(w io.Writer) lockFormat {
	switch {
	case ls.json:
		return &jsonLocks{out: w}
	case ls.long:
		return &longLocks{out: w}
	}
	return newLockTable(w)
}

// userHolds is a row of --by-user. Plain and Kept are among Holds.
type userHolds struct {
	User  string `json:"user"`
	Holds int    `json:"holds"`
	Plain int    `json:"plain"`
	Kept  int    `json:"kept"`
	// First is the name of the user's first lock.
	First string `json:"first"`
}

func (ls *listing) showUsers(cmd *cobra.Command, matching iter.Seq2[raftlock.LockInfo, error]) error {
	users := map[string]userHolds{}
	for l, err := range matching {
		if err != nil {
			return err
		}
		for _, h := range holders(l) {
			if ls.wants(h) && (ls.filter.Owner == "" || h.Owner == ls.filter.Owner) {
				users[h.User] = users[h.User].with(l.Name, h)
			}
		}
	}
	rows := slices.AppendSeq([]userHolds{}, maps.Values(users))
	slices.SortFunc(rows, func(a, b userHolds) int { return cmp.Or(b.Holds-a.Holds, strings.Compare(a.User, b.User)) })
	if ls.json {
		return printJSON(cmd.OutOrStdout(), rows)
	}
	return printUsers(cmd.OutOrStdout(), rows)
}

// with counts one more hold.
func (u userHolds) with(lock string, h raftlock.Holder) userHolds {
	u.User, u.First = h.User, cmp.Or(u.First, lock)
	u.Holds++
	switch {
	case h.Process == "gone":
		u.Kept++
	case h.Session == "":
		u.Plain++
	}
	return u
}

func printUsers(w io.Writer, rows []userHolds) error {
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprintln(t, "USER\tHOLDS\tPLAIN\tKEPT\tFIRST")
	for _, u := range rows {
		fmt.Fprintf(t, "%s\t%d\t%d\t%d\t%s\n", cmp.Or(plain(u.User), "-"), u.Holds, u.Plain, u.Kept, quoteName(u.First))
	}
	return t.Flush()
}
