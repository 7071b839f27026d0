package cli

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/raftlock/raftlock/internal/runner"
	raftlock "github.com/raftlock/raftlock/sdk/go"
)

// picture is what raftlock top shows, line by line.
type picture []pictureLine

type pictureLine struct {
	text string
	look look
	// label is how many letters at the beginning say what the rest is.
	label int
}

// look says how a line is drawn on a terminal.
type look int

const (
	normal    look = iota
	title          // of the whole picture
	heading        // of a table
	good           // nothing has to be done
	alarm          // somebody has to do something
	contested      // a lock that others wait for
)

const (
	// agentsShown is how many agents of each role are named.
	agentsShown = 12
	// columnGap is the space between two columns, and labelWidth the width of "forwarders:".
	columnGap  = 2
	labelWidth = 11
)

func (p picture) text() string {
	var b strings.Builder
	for _, line := range p {
		b.WriteString(line.text + "\n")
	}
	return b.String()
}

// picture describes what is known. It fits into width and height, unless they are 0.
func (o *overview) picture(now time.Time, width, height int) picture {
	o.mu.Lock()
	defer o.mu.Unlock()
	p := o.cluster(now, width)
	changes := o.lastChanges()
	locksMax := len(o.locks)
	if height > 0 {
		// Locks and changes have a heading each, and there is an empty line before both. One
		// line says how many locks are left out.
		rest := max(0, height-len(p)-5)
		locksMax = min(len(o.locks), max(rest*2/3, rest-len(changes)))
		changes = changes[:min(len(changes), rest-locksMax)]
	}
	p = append(append(p, pictureLine{}), o.lockTable(now, locksMax, width)...)
	if len(changes) > 0 {
		p = append(append(p, pictureLine{}, pictureLine{text: "LAST CHANGES", look: heading}), changes...)
	}
	if height > 0 {
		p = p[:min(len(p), height)]
	}
	for i := range p {
		p[i].text = cut(p[i].text, width)
		if p[i].look == title || p[i].look == heading { // a bar from edge to edge
			p[i].text = pad(p[i].text, width)
		}
	}
	return p
}

// cluster describes the agents.
func (o *overview) cluster(now time.Time, width int) picture {
	s, v := o.status, assessHealth(o.status)
	top := "RaftLock at agent " + plain(s.Agent) + ", " + now.Format(time.TimeOnly)
	if width > 0 {
		top += "  (q quits)"
	}
	if o.statusAt.IsZero() {
		return o.silent(picture{{text: "asking the agent", look: title}})
	}
	health := pictureLine{text: "healthy:    " + plain(v.text), look: good, label: labelWidth}
	if v.code != 0 {
		health.look = alarm
	}
	p := o.silent(picture{{text: top, look: title}})
	p = append(p, health, pictureLine{text: "leader:     " + leaderText(s), label: labelWidth},
		pictureLine{text: "quorum:     " + quorumText(s, v), label: labelWidth})
	for _, role := range []struct{ name, title string }{
		{"voter", "voters:"}, {"standby", "standbys:"}, {"forwarder", "forwarders:"}, {"fresh", "new agents:"}, {"unknown", "agents:"},
	} {
		for _, line := range agentLines(role.title, s.Nodes, role.name, width) {
			p = append(p, pictureLine{text: line, label: labelWidth})
		}
	}
	return p
}

// silent adds a line if the agent does not answer.
func (o *overview) silent(p picture) picture {
	if o.silence == nil {
		return p
	}
	text := "no answer"
	if !o.statusAt.IsZero() {
		text += " since " + o.statusAt.Format(time.TimeOnly)
	}
	return append(p, pictureLine{text: text + ": " + oneLine(o.silence), look: alarm})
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

// lockTable describes the first most locks.
func (o *overview) lockTable(now time.Time, most, width int) picture {
	var p picture
	if o.noLocks != nil {
		text := "the locks cannot be read"
		if !o.locksAt.IsZero() {
			text = "these are the locks of " + o.locksAt.Format(time.TimeOnly)
			now = o.locksAt
		}
		p = append(p, pictureLine{text: text + ": " + oneLine(o.noLocks), look: alarm})
	}
	if len(o.locks) == 0 {
		if !o.locksAt.IsZero() {
			p = append(p, pictureLine{text: "no lock is held"})
		}
		return p
	}
	rows := [][]string{{"LOCK", "HELD BY", "FOR", "WAITING"}}
	for _, l := range o.locks[:most] {
		rows = append(rows, []string{plain(l.Name), plain(heldByText(l)), o.heldFor(l, now), plain(queueText(l))})
	}
	for i, line := range table(rows, width) {
		look := normal
		switch {
		case i == 0:
			look = heading
		case o.locks[i-1].Waiters > 0:
			look = contested
		}
		p = append(p, pictureLine{text: line, look: look})
	}
	switch {
	case o.more:
		p = append(p, pictureLine{text: "and more: raftlock ls"})
	case len(o.locks) > most:
		p = append(p, pictureLine{text: fmt.Sprintf("and %d more: raftlock ls", len(o.locks)-most)})
	}
	return p
}

// heldByText names the holder of a lock, and says what is wrong with it.
func heldByText(l raftlock.LockInfo) string {
	text := severalText(l)
	if text == "" {
		text = shortWho(l.Owner, l.Session, l.Agent)
		if program := l.Metadata["command"]; program != "" { // raftlock run sets it
			text += " (" + program + ")"
		}
	}
	if kept := runner.KeptText(l); kept != "" {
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
	if i := slices.IndexFunc(l.HeldBy, func(h raftlock.Holder) bool { return h.WaitsFor != "" }); i >= 0 {
		text += ", waits for " + l.HeldBy[i].WaitsFor
	}
	return text
}

// queueText says how many wait for a lock, and who is next.
func queueText(l raftlock.LockInfo) string {
	if l.Waiters == 0 {
		return "-"
	}
	names := []string{}
	for _, w := range l.Queue {
		names = append(names, shortWho(w.Owner, w.Session, w.Agent))
	}
	if len(names) == 0 {
		return fmt.Sprint(l.Waiters)
	}
	return fmt.Sprintf("%d: %s", l.Waiters, strings.Join(names, ", "))
}

// shortWho is who, without the agent if the owner's name ends with it: "uid:1000@web-1".
func shortWho(owner, session, agent string) string {
	if strings.HasSuffix(owner, "@"+agent) {
		agent = ""
	}
	return who(owner, session, agent)
}

// lastChanges describes the changes, the newest first.
func (o *overview) lastChanges() picture {
	var p picture
	if o.noChanges != nil {
		p = append(p, pictureLine{text: "no more changes: " + oneLine(o.noChanges), look: alarm})
	}
	for _, c := range slices.Backward(o.changes) {
		text := changeText(c.Change)
		if c.What == raftlock.Missed {
			text = "some changes were missed"
		}
		p = append(p, pictureLine{text: c.at.Format(time.TimeOnly) + "  " + text, label: len(time.TimeOnly)})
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
	return plain(strings.Join(strings.Fields(forPeople(err.Error())), " "))
}
