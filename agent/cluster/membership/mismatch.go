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
func (b *Bootstrap) settingsHints(v snapshot) finding.List {
	hints := b.misnamed(v)
	hints.Add(b.otherSettings(v))
	return hints
}

// otherSettings names a fresh agent in view that may vote, and has another --expect or --initial, or returns nil.
// That agent's list of first voters might share no agent with ours.
func (b *Bootstrap) otherSettings(v snapshot) *finding.Finding {
	var others []Member
	initial := Checksum(b.cfg.Initial)
	for _, m := range v.members {
		differs := m.Expect != 0 && m.Expect != b.cfg.Expect || m.Initial != 0 && m.Initial != initial
		if differs && !b.cfg.Forwarder && !m.Forwarder && m.ClusterID == "" && !b.isSelf(m) {
			others = append(others, m)
		}
	}
	if len(others) == 0 {
		return nil
	}
	m := slices.MinFunc(others, func(a, b Member) int { return cmp.Compare(a.Name, b.Name) })
	if m.Expect != 0 && m.Expect != b.cfg.Expect {
		return finding.ExpectDiffers.New(finding.Values{"theirs": m.Expect, "other": m.Name, "expect": b.cfg.Expect, "name": b.cfg.Name, "count": len(others)})
	}
	own := cmp.Or(strings.Join(b.cfg.Initial, ","), "not set")
	return finding.InitialDiffers.New(finding.Values{"initial": own, "name": b.cfg.Name, "other": m.Name, "count": len(others)})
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
