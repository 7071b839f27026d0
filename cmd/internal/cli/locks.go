package cli

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/raftlock/raftlock/cmd/internal/console"
	"github.com/raftlock/raftlock/internal/names"
	raftlock "github.com/raftlock/raftlock/sdk/go"
)

func newGet(g *global) *cobra.Command {
	var stale bool
	cmd := g.addRequestFlags(&cobra.Command{
		Use:   "get NAME",
		Short: "Show who holds a lock",
		Long: `Shows the holders, their processes, the age of their holds, and the queue. Expected waits are
estimated from recent hold times. A free lock has the state "free" and exit status 0.
The read is linearizable unless --stale is set.`,
		SuggestFor: []string{"show", "info", "who", "holder"},
		Example: `  raftlock get nightly-report
  raftlock get nightly-report --json | jq .token`,
		Args:              oneLock,
		ValidArgsFunction: g.lockNames,
		RunE: func(cmd *cobra.Command, args []string) error {
			return g.read(cmd, func(ctx context.Context, c *raftlock.Client) error {
				info, err := c.Get(ctx, args[0], append(options(stale), raftlock.WithPeople())...)
				if err != nil {
					return err
				}
				if g.json {
					return printJSON(cmd.OutOrStdout(), info)
				}
				return printLock(cmd.OutOrStdout(), info)
			})
		},
	})
	staleFlag(cmd, &stale)
	return cmd
}

func staleFlag(cmd *cobra.Command, stale *bool) {
	cmd.Flags().BoolVar(stale, "stale", false, "read the local copy, which may be old; voters answer without a quorum")
}

func options(stale bool) []raftlock.ReadOption {
	if stale {
		return []raftlock.ReadOption{raftlock.Stale()}
	}
	return nil
}

func printLock(w io.Writer, l raftlock.LockInfo) error {
	state := "free"
	if l.Held {
		state = cmp.Or(severalText(l), "held by "+who(l.Owner, l.Session, l.Agent))
	}
	if kept := console.KeptText(l); kept != "" {
		state = kept + ", after " + who(l.Owner, l.Session, l.Agent)
	}
	if l.Revoked {
		state += ", revoked"
	}
	if l.Stale {
		state += " (stale)"
	}
	var b strings.Builder
	fmt.Fprintf(&b, "lock:     %s\nstate:    %s\n", quoteName(l.Name), plain(state))
	if l.Held {
		fmt.Fprintf(&b, "token:    %d\nttl:      %v\n", l.Token, l.TTL)
	}
	if l.Holders > 1 || l.Shared || l.Permit != nil {
		for _, h := range l.HeldBy {
			text := holderText(l, h)
			if l.Shared && h.Session != "" { // shared holders all have the same token
				text += ", session " + h.Session
			}
			fmt.Fprintf(&b, "holder:   %s\n", plain(text))
		}
	} else if len(l.HeldBy) == 1 && console.KeptText(l) == "" {
		if process := processText(l.HeldBy[0]); process != "" {
			fmt.Fprintf(&b, "process:  %s\n", process)
		}
		switch h := l.HeldBy[0]; h.WaitsFor {
		case "":
		case l.Name:
			fmt.Fprintf(&b, "waits:    %s\n", waitsText(l, h))
		default:
			fmt.Fprintf(&b, "waits:    for %s (this or another call of its process)\n", plain(waitsForText(h)))
		}
	}
	fmt.Fprintf(&b, "waiters:  %d\n", l.Waiters)
	for i, w := range l.Queue {
		fmt.Fprintf(&b, "%8d: %s\n", i+1, plain(waiterText(w)+nestedText(l, w)))
	}
	if queue := console.QueueText(l); queue != "" {
		fmt.Fprintf(&b, "queue:    %s\n", plain(queue))
	}
	for _, k := range slices.Sorted(maps.Keys(l.Metadata)) {
		fmt.Fprintf(&b, "metadata: %s=%s\n", quoteName(k), quoteName(l.Metadata[k]))
	}
	if user := otherUser(l.Owner, l.User); user != "" && l.Holders <= 1 {
		fmt.Fprintf(&b, "user:     %s\n", plain(user))
	}
	for _, h := range l.HeldBy {
		b.WriteString(ageAndPID(l, h))
	}
	if l.Command != "" && l.Metadata["command"] == "" && severalText(l) == "" { // otherwise a line above has it
		fmt.Fprintf(&b, "command:  %s\n", plain(l.Command))
	}
	for _, h := range l.HeldBy {
		b.WriteString(plainLease(l, h))
	}
	if l.Held {
		fmt.Fprintf(&b, "mode:     %s\n", names.Mode(l.Shared, l.Permit != nil))
	}
	for _, h := range l.HeldBy {
		if h.Permits > 0 {
			fmt.Fprintf(&b, "permits:  %d asked for by %s, token %d\n", h.Permits, plain(who(h.Owner, h.Session, h.Agent)), h.Token)
		}
	}
	_, err := io.WriteString(w, b.String())
	return err
}

// ageAndPID returns the lines with the age of a hold and its process id, as far as they are known.
func ageAndPID(l raftlock.LockInfo, h raftlock.Holder) (lines string) {
	var age, which string
	switch {
	case h.Process == "gone":
	case l.Shared && h != l.HeldBy[0]: // the age is that of the token, which they all have
	case h.HeldFor >= time.Second:
		age = h.HeldFor.Truncate(time.Second).String()
	case h.HeldAtLeast >= time.Second:
		age = "at least " + h.HeldAtLeast.Truncate(time.Second).String()
	}
	if h.Permit != nil {
		which = fmt.Sprintf(", token %d", h.Token)
	}
	if age != "" {
		lines += "age:      " + age + which + "\n"
	}
	if l.Shared {
		which = ", session " + h.Session
	}
	if h.PID != 0 {
		lines += fmt.Sprintf("pid:      %d on %s%s\n", h.PID, plain(h.Agent), which)
	}
	return lines
}

// plainLease returns the line that says that a hold is plain, and how long it has left. It is empty for other holds.
func plainLease(l raftlock.LockInfo, h raftlock.Holder) string {
	if !l.Held || h.Session != "" || h.Agent != "" || h.Process == "gone" || isKept(l) {
		return ""
	}
	line := "lease:    plain, so it outlives its process"
	if h.LeaseLeft > 0 { // stale reads do not have it
		line += fmt.Sprintf("; ends in %v", max(h.LeaseLeft.Round(time.Second), time.Second))
		if !l.Revoked || len(l.HeldBy) > 1 { // Revoked describes only one of the holders
			line += " unless renewed"
		}
	}
	if len(l.HeldBy) > 1 {
		line += ", owner " + quoteName(h.Owner)
	}
	return line + "\n"
}

// agentOf returns the agent of a lock's holder. For a plain lock, that is where it was taken.
func agentOf(l raftlock.LockInfo) string {
	return cmp.Or(l.Agent, names.SplitIdentity(l.User).Agent)
}

// isKept reports whether a lock is taken only for its minimum time. Stale reads and backups do not
// have the time that is left, but every holder has a TTL.
func isKept(l raftlock.LockInfo) bool { return l.Kept > 0 || l.Held && l.Session == "" && l.TTL == 0 }

// severalText returns the number of holders of a shared lock or semaphore as text, and "" for an
// exclusive lock.
func severalText(l raftlock.LockInfo) string {
	switch holders := max(1, l.Holders); {
	case l.Shared:
		return fmt.Sprintf("shared by %d", holders)
	case l.Permit != nil:
		return fmt.Sprintf("permits taken: %d", holders)
	}
	return ""
}

// holderText describes one of several holders.
func holderText(l raftlock.LockInfo, h raftlock.Holder) string {
	text := who(h.Owner, h.Session, h.Agent) + commandText(h.Command) + fmt.Sprintf(", token %d", h.Token)
	if h.Permit != nil {
		text += fmt.Sprintf(", permit %d", *h.Permit)
	}
	if user := otherUser(h.Owner, h.User); user != "" {
		text += ", user " + user
	}
	if process := processText(h); process != "" {
		text += ", " + process
	}
	if h.WaitsFor != "" {
		text += ", " + waitsText(l, h)
	}
	return text
}

// processText describes the state of the holder's process. It returns "" if the state is unknown.
func processText(h raftlock.Holder) string {
	ends := fmt.Sprintf("; its lease ends in %v", h.LeaseLeft.Round(time.Second))
	switch h.Process {
	case "running":
		return "running"
	case "silent":
		return "does not respond" + ends
	case "unreachable":
		return "on a host that does not respond" + ends
	case "gone":
		return "gone; its place stays taken for its minimum time"
	}
	return ""
}

// waitsText describes a wait in the session of a holder of l. The agent does not know whether the holder's own
// work waits, or an independent call.
func waitsText(l raftlock.LockInfo, h raftlock.Holder) string {
	switch {
	case h.WaitsFor != l.Name:
		return "its process waits for " + waitsForText(h)
	case h.Session == "":
		return "another acquire of this owner waits for this lock"
	}
	return "another call of this process waits for this lock"
}

// waitsForText names the lock that a holder's session waits for, and that lock's holder.
func waitsForText(h raftlock.Holder) string {
	if h.WaitsForOwner == "" {
		return quoteName(h.WaitsFor)
	}
	return quoteName(h.WaitsFor) + ", held by " + quoteName(h.WaitsForOwner)
}

func waiterText(w raftlock.Waiter) string {
	text := who(w.Owner, w.Session, w.Agent)
	if user := otherUser(w.Owner, w.User); user != "" {
		text += ", user " + user
	}
	if w.PID != 0 {
		text += fmt.Sprintf(", pid %d", w.PID)
	}
	text += commandText(w.Command)
	if w.Priority != 0 {
		text += fmt.Sprintf(", priority %d", w.Priority)
	}
	if w.Waited >= time.Second {
		text += fmt.Sprintf(", has waited at least %v", w.Waited.Truncate(time.Second))
	}
	if w.ExpectedWait > 0 {
		text += fmt.Sprintf(", expected wait %v", w.ExpectedWait.Round(time.Second))
	}
	return text
}

// nestedText says that a waiter belongs to the work of a holder that is in its way, if that is known.
func nestedText(l raftlock.LockInfo, w raftlock.Waiter) string {
	const ifSo = ": a deadlock if the holder waits for it"
	if w.UnderHolder {
		return ", runs under the holder" + ifSo
	}
	// A waiter does not tell whether it wants a permit, so one that could get another holder's is left out.
	mayGetIt := l.Shared && w.Shared || l.Permit != nil && len(l.HeldBy) > 1
	if !mayGetIt && slices.ContainsFunc(l.HeldBy, func(h raftlock.Holder) bool {
		return h.Process != "gone" && h.User == w.User && holdOfSameProcess(h.Owner, w.Owner)
	}) {
		return ", runs under the holder (raftlock hold for the same process)" + ifSo
	}
	return ""
}

// holdOwnerForm matches the owner of a raftlock hold. Its group identifies the process: see holdOwner.
var holdOwnerForm = regexp.MustCompile(`^(pid:\d+@[^/]*/[0-9a-f]{8})-[0-9a-f]{16}$`)

func holdOfSameProcess(owner, other string) bool {
	a, b := holdOwnerForm.FindStringSubmatch(owner), holdOwnerForm.FindStringSubmatch(other)
	return a != nil && b != nil && a[1] == b[1]
}

// commandText returns the name of a holder's or waiter's command in parentheses, if it is known.
func commandText(command string) string {
	if command == "" {
		return ""
	}
	return " (" + command + ")"
}

// otherUser returns the user, or "" if the owner has the same name, as that of a session has.
func otherUser(owner, user string) string {
	if user == owner {
		return ""
	}
	return user
}

// who formats a holder or waiter from whichever fields are set. agent is empty for a lock taken
// without a session.
func who(owner, session, agent string) string {
	name := cmp.Or(quoteName(owner), "somebody")
	if owner == "" && session != "" {
		name = "session " + session[:min(8, len(session))]
	}
	if agent != "" {
		name += " on " + agent
	}
	return name
}
