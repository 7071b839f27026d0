package sim

import (
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftlock/raftlock/fsm"
	"github.com/raftlock/raftlock/fsm/command"
)

// forkCheck checks what must hold even if restored disks have lost committed entries. The log then forks, so this
// checker keeps a tree of entries, where the others follow a single log.
//
//   - A term has one leader, and replicas that apply the same index of a term have the same entry and state.
//   - No token is granted twice, in whichever branches, except to holders who share a lock.
//
// It excuses the three cases that consensus/README.md admits, each only if it sees the cause.
type forkCheck struct {
	entries  map[position]*treeEntry
	grants   map[uint64][]treeGrant // by token
	leaders  map[uint64]leadership  // by term
	restores []time.Duration
	counts   map[string]int
}

// position names a log entry. The zero position comes before the first entry.
type position struct{ term, index uint64 }

// treeEntry is a log entry, as the first replica that applied it had it.
type treeEntry struct {
	appliedAfter
	parent   *treeEntry
	applied  time.Duration
	children int
}

type treeGrant struct {
	*treeEntry
	lock   string
	shared bool
}

type leadership struct {
	host  *Host
	began time.Duration
}

func newForkCheck(counts map[string]int) *forkCheck {
	return &forkCheck{
		entries: map[position]*treeEntry{{}: {}}, grants: map[uint64][]treeGrant{},
		leaders: map[uint64]leadership{}, counts: counts,
	}
}

func (c *forkCheck) name() string { return "forks" }

func (c *forkCheck) see(at time.Duration, o any) string {
	switch o := o.(type) {
	case restored:
		c.restores = append(c.restores, at)
	case leads:
		first, known := c.leaders[o.term]
		if !known {
			c.leaders[o.term] = leadership{o.host, at}
		} else if first.host != o.host {
			return fmt.Sprintf("two leaders of term %d: %s and %s", o.term, first.host, o.host)
		}
	case appliedAfter:
		first, known := c.entries[o.position]
		if !known {
			return c.add(&treeEntry{appliedAfter: o, parent: c.entries[o.previous], applied: at})
		}
		if first.data != o.data || first.hash != o.hash {
			return fmt.Sprintf("replicas differ at index %d of term %d: %s and %s", o.index, o.term, first.host, o.host)
		}
	}
	return ""
}

// add checks the grants of an entry that no replica has applied before.
func (c *forkCheck) add(e *treeEntry) string {
	c.entries[e.position] = e
	if e.parent.children++; e.parent.children > 1 {
		c.counts["forks"]++
	}
	for _, x := range e.changes {
		if x.Kind != fsm.ChangeTaken && x.Kind != fsm.ChangeConverted {
			continue
		}
		c.counts["tokens compared"]++
		g := treeGrant{e, x.Lock, x.Mode == command.Mode_MODE_SHARED}
		for _, earlier := range c.grants[x.Token] {
			if !c.mayHaveOneToken(earlier, g) {
				return fmt.Sprintf("token %d is granted twice: for %s at index %d of term %d, and for %s at index %d of term %d",
					x.Token, earlier.lock, earlier.index, earlier.term, g.lock, g.index, g.term)
			}
		}
		c.grants[x.Token] = append(c.grants[x.Token], g)
	}
	return ""
}

func (c *forkCheck) mayHaveOneToken(a, b treeGrant) bool {
	ofA, ofB := branches(a.treeEntry, b.treeEntry)
	if len(ofA) == 0 { // b's history has a
		return a.shared && b.shared && a.lock == b.lock
	}
	if slices.ContainsFunc(slices.Concat(ofA, ofB), (*treeEntry).jumps) {
		return false
	}
	for _, branch := range [][]*treeEntry{ofA, ofB} {
		if why := c.excuse(branch); why != "" {
			c.counts["excused: "+why]++
			return true
		}
	}
	return false
}

// branches returns the entries that lead from the last common one to a and to b. The newest is first.
func branches(a, b *treeEntry) (ofA, ofB []*treeEntry) {
	for a != b {
		if a.index > b.index {
			ofA, a = append(ofA, a), a.parent
		} else {
			ofB, b = append(ofB, b), b.parent
		}
	}
	return ofA, ofB
}

// jumps reports whether the tokens jump at e. The shortest jump is one second of the clock, more than any entry grants.
func (e *treeEntry) jumps() bool { return e.token-e.parent.token >= 1<<21 }

// excuse returns why the grant at the end of a branch came without a jump, or "" if there is no admitted cause.
func (c *forkCheck) excuse(branch []*treeEntry) string {
	if slices.ContainsFunc(branch, c.followsFallenLeader) {
		return "a leader fell before its jump"
	}
	grant := branch[0]
	for _, restore := range c.restores {
		switch {
		case grant.applied < restore || !c.wasDeposed(grant.term, restore):
		case grant.appended < restore:
			return "an old grant was committed late"
		default:
			return "a frozen leader went on"
		}
	}
	return ""
}

// followsFallenLeader reports whether the term has leapt at e, so that a jump was due, and its leader never served.
// Either e is that leader's, or there is an entry too many before e: Raft begins each term with an empty one.
func (c *forkCheck) followsFallenLeader(e *treeEntry) bool {
	const countedMax = 1000 // no run counts so many terms
	_, served := c.leaders[e.term]
	return e.term-e.parent.term > countedMax && (!served || e.index-e.parent.index > 2)
}

// wasDeposed reports whether a term's leader had a successor at the given time.
func (c *forkCheck) wasDeposed(term uint64, at time.Duration) bool {
	own, served := c.leaders[term]
	for _, other := range c.leaders {
		if served && own.began < other.began && other.began < at {
			return true
		}
	}
	return false
}

// watchForks returns the function that must be called for every entry that one incarnation's replica applies.
func (k *Checks) watchForks(h *Host) func(*fsm.State, *raft.Log, fsm.Outcome) {
	var previous position
	return func(s *fsm.State, l *raft.Log, o fsm.Outcome) {
		a := appliedAfter{
			position: position{l.Term, l.Index}, previous: previous, host: h, appended: l.AppendedAt.Sub(k.w.start),
			data: digest(l.Data), hash: s.Hash(), token: s.Token(), changes: slices.Clone(o.Changes),
		}
		previous = a.position
		k.w.trailApplied(applied{host: h, index: a.index, hash: a.hash})
		k.tell(a)
	}
}
