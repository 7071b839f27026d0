package cli

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/raftlock/raftlock/cmd/internal/console"
	raftlock "github.com/raftlock/raftlock/sdk/go"
)

// frame is what raftlock top shows, line by line.
type frame []frameLine

type frameLine struct {
	text  string
	style style
	// label is the length of the label at the start of text.
	label int
}

// style is the style of a line.
type style int

const (
	normal    style = iota
	title           // the top line
	heading         // a table header
	good            // healthy
	alarm           // needs attention
	contested       // a lock that others wait for
)

const (
	// agentsShown is how many agents of each role are named.
	agentsShown = 12
	// columnGap is the space between two columns, and labelWidth the width of "forwarders:".
	columnGap  = 2
	labelWidth = 11
)

func (p frame) text() string {
	var b strings.Builder
	for _, line := range p {
		b.WriteString(line.text + "\n")
	}
	return b.String()
}

// frame renders the overview within width and height; 0 means no limit.
func (o *overview) frame(now time.Time, width, height int) frame {
	o.mu.Lock()
	defer o.mu.Unlock()
	p := o.cluster(now, width)
	changes := o.lastChanges()
	locksMax := len(o.locks)
	if height > 0 {
		// Reserve 5 lines: a blank line and a heading for each of the two sections, and the "and N
		// more" line.
		rest := max(0, height-len(p)-5)
		locksMax = min(len(o.locks), max(rest*2/3, rest-len(changes)))
		changes = changes[:min(len(changes), rest-locksMax)]
	}
	p = append(append(p, frameLine{}), o.lockTable(now, locksMax, width)...)
	if len(changes) > 0 {
		p = append(append(p, frameLine{}, frameLine{text: "LAST CHANGES", style: heading}), changes...)
	}
	if height > 0 {
		p = p[:min(len(p), height)]
	}
	for i := range p {
		p[i].text = cut(p[i].text, width)
		if p[i].style == title || p[i].style == heading { // a bar from edge to edge
			p[i].text = pad(p[i].text, width)
		}
	}
	return p
}

// cluster renders the top of the frame: health, leader, quorum and agents.
func (o *overview) cluster(now time.Time, width int) frame {
	s, v := o.status, summarize(o.status)
	top := "RaftLock at agent " + plain(s.Agent) + ", " + now.Format(time.TimeOnly)
	if width > 0 {
		top += "  (q quits)"
	}
	if o.statusAt.IsZero() {
		return o.silent(frame{{text: "asking the agent", style: title}})
	}
	health := frameLine{text: "healthy:    " + plain(v.text), style: good, label: labelWidth}
	if len(s.Conditions) > 0 {
		health.style = alarm
	}
	p := o.silent(frame{{text: top, style: title}})
	p = append(p, health, frameLine{text: "leader:     " + leaderText(s), label: labelWidth},
		frameLine{text: "quorum:     " + quorumText(s, v), label: labelWidth})
	for _, role := range []struct{ name, title string }{
		{"voter", "voters:"}, {"standby", "standbys:"}, {"forwarder", "forwarders:"}, {"fresh", "new agents:"}, {"unknown", "agents:"},
	} {
		for _, line := range agentLines(role.title, s.Nodes, role.name, width) {
			p = append(p, frameLine{text: line, label: labelWidth})
		}
	}
	return p
}

// silent adds a line if the agent does not answer.
func (o *overview) silent(p frame) frame {
	if o.statusErr == nil {
		return p
	}
	text := "no answer"
	if !o.statusAt.IsZero() {
		text += " since " + o.statusAt.Format(time.TimeOnly)
	}
	return append(p, frameLine{text: text + ": " + oneLine(o.statusErr), style: alarm})
}

// agentLines names the agents of one role. Those that are missing come first.
func agentLines(title string, nodes []raftlock.Node, role string, width int) []string {
	var missing, there []string
	for _, n := range nodes {
		name := plain(n.Name)
		if n.Zone != "" {
			name += " (" + plain(n.Zone) + ")"
		}
		switch {
		case n.Role != role:
		case n.Alive:
			there = append(there, name)
		default:
			missing = append(missing, name+" missing")
		}
	}
	names := append(missing, there...)
	if len(names) == 0 {
		return nil
	}
	if more := len(names) - agentsShown; more > 0 {
		names = append(names[:agentsShown], fmt.Sprintf("and %d more", more))
	}
	lines := []string{pad(title, labelWidth)}
	for i, name := range names {
		if i < len(names)-1 {
			name += ","
		}
		last := len(lines) - 1
		if i > 0 && width > 0 && cells(lines[last]+" "+name) > width {
			lines, last = append(lines, pad("", labelWidth)), last+1
		}
		lines[last] += " " + name
	}
	return lines
}

// lockTable renders the table of locks, with up to most rows.
func (o *overview) lockTable(now time.Time, most, width int) frame {
	var p frame
	if o.locksErr != nil {
		text := "the locks cannot be read"
		if !o.locksAt.IsZero() {
			text = "these are the locks of " + o.locksAt.Format(time.TimeOnly)
			now = o.locksAt
		}
		p = append(p, frameLine{text: text + ": " + oneLine(o.locksErr), style: alarm})
	}
	if len(o.locks) == 0 {
		if !o.locksAt.IsZero() {
			p = append(p, frameLine{text: "no lock is held"})
		}
		return p
	}
	rows := [][]string{{"LOCK", "HELD BY", "FOR", "WAITING"}}
	for _, l := range o.locks[:most] {
		rows = append(rows, []string{quoteName(l.Name), plain(heldByText(l)), o.heldFor(l, now), plain(queueText(l))})
	}
	for i, line := range table(rows, width) {
		style := normal
		switch {
		case i == 0:
			style = heading
		case o.locks[i-1].Waiters > 0:
			style = contested
		}
		p = append(p, frameLine{text: line, style: style})
	}
	switch {
	case o.more:
		p = append(p, frameLine{text: "and more: raftlock ls"})
	case len(o.locks) > most:
		p = append(p, frameLine{text: fmt.Sprintf("and %d more: raftlock ls", len(o.locks)-most)})
	}
	return p
}

// heldByText names a lock's holder, and notes if the holder is revoked, unresponsive or waiting for
// another lock.
func heldByText(l raftlock.LockInfo) string {
	text := severalText(l)
	if text == "" {
		text = shortWho(l.Owner, l.Session, l.Agent)
		if user := otherUser(l.Owner, l.User); user != "" {
			text += " (" + user + ")"
		}
		text += commandText(cmp.Or(l.Metadata["command"], l.Command))
	}
	if kept := console.KeptText(l); kept != "" {
		text = kept
	}
	if l.Revoked {
		text += ", revoked"
	}
	for _, h := range l.HeldBy {
		if h.Process == "silent" || h.Process == "unreachable" {
			text += ", " + processText(h)
			break
		}
	}
	// A wait for this lock itself shows in the queue.
	if i := slices.IndexFunc(l.HeldBy, func(h raftlock.Holder) bool { return h.WaitsFor != "" && h.WaitsFor != l.Name }); i >= 0 {
		text += ", waits for " + quoteName(l.HeldBy[i].WaitsFor)
	}
	return text
}

// queueText returns the number of waiters and the names of the first ones.
func queueText(l raftlock.LockInfo) string {
	if l.Waiters == 0 {
		return "-"
	}
	names := []string{}
	for _, w := range l.Queue {
		names = append(names, shortWho(w.Owner, w.Session, w.Agent)+commandText(w.Command))
	}
	if len(names) == 0 {
		return fmt.Sprint(l.Waiters)
	}
	return fmt.Sprintf("%d: %s", l.Waiters, strings.Join(names, ", "))
}

// shortWho is like who, but omits the agent if the owner already names it: "uid:1000@web-1".
func shortWho(owner, session, agent string) string {
	if strings.HasSuffix(owner, "@"+agent) {
		agent = ""
	}
	return who(owner, session, agent)
}

// lastChanges describes the changes, the newest first.
func (o *overview) lastChanges() frame {
	var p frame
	if o.changesErr != nil {
		p = append(p, frameLine{text: "no more changes: " + oneLine(o.changesErr), style: alarm})
	}
	for _, c := range slices.Backward(o.changes) {
		text := changeText(c.Change)
		if c.What == raftlock.Missed {
			text = "some changes were missed"
		}
		p = append(p, frameLine{text: c.at.Format(time.TimeOnly) + "  " + text, label: len(time.TimeOnly)})
	}
	return p
}

// table aligns the columns. If the rows are wider than width, the widest columns are cut.
func table(rows [][]string, width int) []string {
	widths := make([]int, len(rows[0]))
	total := columnGap * (len(widths) - 1)
	for i := range widths {
		for _, row := range rows {
			widths[i] = max(widths[i], cells(row[i]))
		}
		total += widths[i]
	}
	for ; width > 0 && total > max(width, 2*columnGap*len(widths)); total-- {
		widths[slices.Index(widths, slices.Max(widths))]--
	}
	lines := make([]string, len(rows))
	for i, row := range rows {
		for j, cell := range row {
			lines[i] += pad(cut(cell, widths[j]), widths[j]+columnGap)
		}
		lines[i] = strings.TrimRight(lines[i], " ")
	}
	return lines
}

// oneLine returns an error's text for people, without line breaks.
func oneLine(err error) string {
	return plain(strings.Join(strings.Fields(cleanError(err)), " "))
}
