package traceviewer

// This file finds out who had the lock during a wait. A wait span names only the first holder. The later ones
// were waiters themselves, so their own wait spans tell of them.

import (
	"cmp"
	"fmt"
	"slices"
	"sort"
	"time"

	"github.com/raftlock/raftlock/internal/spans"
)

// mayLackHolders reports whether other agents may still send grants that were made while s waited.
func mayLackHolders(s *spans.Span, now time.Time) bool {
	return slices.ContainsFunc(s.Waits(), func(wait *spans.Span) bool {
		first := wait.Holder().Token
		own, _ := wait.Granted()
		ended := time.Unix(0, int64(wait.GetEndTimeUnixNano()))
		return first != 0 && own != first+1 && now.Sub(ended) < spansTimeout
	})
}

// period is a part of a wait in which others held the lock. A queue of n waiters has n*n/2 of them, so a period
// is cheap to make, and gets a name only if it is shown.
type period struct {
	*grant
	from, to time.Duration // counted from the beginning of the acquire
}

func (p period) took() time.Duration { return p.to - p.from }

// namesOf returns a holder's short and full name. Those who held the lock together are not named, because no span
// says which of them left last.
func (r *receiver) namesOf(g *grant) (short, full string) {
	switch {
	case g.mode == "shared":
		return "readers", fmt.Sprintf("readers (token %d)", g.token)
	case g.mode == "permit":
		return "holders of permits", "holders of permits"
	}
	h := r.holderOf(g)
	full = h.String()
	if g.seenBy == nil && h.Owner != "" {
		h.Agent = "" // a plain request's owner says more than the agent that it was sent to
	}
	return h.Short(), full
}

// blockers are those whom an acquire waited for.
type blockers struct {
	holders []period // sorted by token
	// waiters were ahead in the queue, and no grant to them is known. They may have given up, or have had the lock
	// without being traced.
	waiters int
	// unexplained is the time in the queue for which no holder is recorded, as after a restart of the agent.
	unexplained time.Duration
}

// longest returns the longest period. There must be one.
func (b blockers) longest() period {
	return slices.MaxFunc(b.holders, func(x, y period) int { return cmp.Compare(x.took(), y.took()) })
}

// describe completes "The acquire waited behind ...". It returns "" if too little is known.
func (r *receiver) describe(b blockers) string {
	if len(b.holders) == 0 {
		return ""
	}
	longest := b.longest()
	_, name := r.namesOf(longest.grant)
	switch {
	case b.unexplained > longest.took():
		return ""
	case b.waiters == 1:
		return name + " or an earlier waiter"
	case b.waiters > 1:
		return fmt.Sprintf("%s or %d earlier waiters", name, b.waiters)
	case len(b.holders) > 1:
		return fmt.Sprintf("%s, the longest of %d holders", name, len(b.holders))
	}
	return name
}

// add adds a period. A hold that several waits have seen is listed once, and so are permits that follow each other.
func (b *blockers) add(p period) {
	i := len(b.holders)
	if i > 0 && b.holders[i-1].token > p.token {
		i = sort.Search(i, func(i int) bool { return b.holders[i].token > p.token })
	}
	if i > 0 {
		previous := &b.holders[i-1]
		if previous.token == p.token || (previous.mode == "permit" && p.mode == "permit" && previous.to >= p.from) {
			previous.to = max(previous.to, p.to)
			return
		}
	}
	b.holders = slices.Insert(b.holders, i, p)
}

// behind says whom an acquire waited for.
func (r *receiver) behind(s *spans.Span) string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.describe(r.blockersOf(s))
}

// blockersOf returns the lock's successive holders while the acquire s waited. The caller holds r.mu.
// The next call overwrites the result.
func (r *receiver) blockersOf(s *spans.Span) blockers {
	b, began := blockers{holders: r.periods[:0], unexplained: s.Waited()}, s.Began()
	for _, wait := range s.Waits() {
		first := wait.Holder()
		if first.Token == 0 {
			continue
		}
		from := wait.Began() - began
		to := from + wait.Took()
		mode := spans.Attribute(wait.GetAttributes(), "raftlock.holder.mode")
		p := period{&grant{token: first.Token, mode: mode, trace: first.Trace, span: first.Span, seenBy: wait}, from, to}
		earlier := r.grantsDuring(wait)
		for _, g := range earlier {
			p.to = min(max(g.at-began, p.from), to)
			b.add(p)
			p = period{g, p.to, to}
		}
		b.add(p)
		b.waiters = max(b.waiters, int(wait.Position())-1-len(earlier))
		b.unexplained -= wait.Took()
	}
	r.periods = b.holders
	return b
}
