package membership

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/raftlock/raftlock/agent/link/linkpb"
	"github.com/raftlock/raftlock/internal/finding"
)

// settingsHints names the mistakes in --initial and --expect that gossip shows.
func (b *Bootstrap) settingsHints(v snapshot) []string {
	hints := b.misnamed(v)
	if other := b.otherSettings(v); other != "" {
		hints = append(hints, "("+other+")")
	}
	return hints
}

// otherSettings names a fresh agent in view that may vote, and has another --expect or --initial, or returns "".
// That agent's list of first voters might share no agent with ours.
func (b *Bootstrap) otherSettings(v snapshot) string {
	if b.cfg.Forwarder {
		return ""
	}
	var others []string
	initial := Checksum(b.cfg.Initial)
	for _, m := range v.members {
		switch {
		case m.Forwarder, m.ClusterID != "", b.isSelf(m):
		case m.Expect != 0 && m.Expect != b.cfg.Expect:
			others = append(others, fmt.Sprintf("--expect is %d on %s, but %d on %s: %s", m.Expect, m.Name, b.cfg.Expect, b.cfg.Name, sameEverywhere))
		case m.Initial != 0 && m.Initial != initial:
			own := cmp.Or(strings.Join(b.cfg.Initial, ","), "not set")
			others = append(others, fmt.Sprintf("--initial is %s on %s, but differs on %s: %s", own, b.cfg.Name, m.Name, sameEverywhere))
		}
	}
	slices.Sort(others)
	return finding.FirstOf(others)
}

const sameEverywhere = "it must be the same on every agent"

// mismatch says why this agent does not accept a list of first voters. The founder shows the text
// after this agent's name.
func (b *Bootstrap) mismatch(q *linkpb.Promise) string {
	var listed []string
	for _, m := range q.GetList().GetMembers() {
		listed = append(listed, m.GetName())
	}
	switch {
	case b.cfg.Forwarder:
		return "it may not vote, since its --role is forwarder"
	case b.cfg.JoinOnly && !q.GetOrdered():
		return joinOnlyRefusal
	case len(listed) != b.cfg.Expect:
		return fmt.Sprintf("--expect is %d there, but %d here: %s", b.cfg.Expect, len(listed), sameEverywhere)
	case slices.ContainsFunc(listed, func(name string) bool { return !b.allowed(name) }):
		return fmt.Sprintf("--initial is %s there, but the first voters here are %s: %s", strings.Join(b.cfg.Initial, ","), strings.Join(listed, ","), sameEverywhere)
	}
	return "the list of first voters is invalid, or has another name or server id for it"
}
