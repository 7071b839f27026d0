package traceviewer

// This file finds out who had the lock during a wait. A wait span names only the first holder. The later ones
// were waiters themselves, so their own wait spans tell of them.

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/raftlock/raftlock/internal/spans"
)

const (
	// grantsKept is how many grants are remembered.
	grantsKept = 10_000
	// permitHolders stands for all who hold permits. They block a waiter together.
	permitHolders = "holders of permits"
)

// grant records that a waiter was granted a lock.
type grant struct {
	lock, mode    string
	token         uint64
	agent         string        // of the waiter
	trace, parent string        // ids of the request's trace, and of its span
	at            time.Duration // since 1970
}

// noteGrant records the grant if s is a wait span that ended in one. The caller holds r.mu.
func (r *receiver) noteGrant(s *spans.Span) {
	if token, at := s.Granted(); token != 0 {
		mode := spans.Attribute(s.GetAttributes(), "raftlock.mode")
		r.grants = append(r.grants, grant{s.Lock(), mode, token, s.Process, string(s.GetTraceId()), string(s.GetParentSpanId()), at})
		r.grants = r.grants[max(0, len(r.grants)-grantsKept):]
	}
}

// mayLackHolders reports whether other agents may still send grants that were made while s waited.
func mayLackHolders(s *spans.Span, now time.Time) bool {
	return slices.ContainsFunc(s.Waits(), func(wait *spans.Span) bool {
		first, _ := wait.HeldBy()
		own, _ := wait.Granted()
		ended := time.Unix(0, int64(wait.GetEndTimeUnixNano()))
		return first != 0 && own != first+1 && now.Sub(ended) < spansTimeout
	})
}

// holding is a period during a wait in which others held the lock.
type holding struct {
	Token uint64 `json:"token"`
	Who   string `json:"who"`
	// From and To are counted from the beginning of the acquire.
	From time.Duration `json:"from"`
	To   time.Duration `json:"to"`

	fullName string
}

// inMode removes the holder's name unless it held the lock alone. No span says which of several left last.
func (h holding) inMode(mode string) holding {
	switch mode {
	case "shared":
		h.Who, h.fullName = "readers", fmt.Sprintf("readers (token %d)", h.Token)
	case "permit":
		h.Who, h.fullName = permitHolders, permitHolders
	}
	return h
}

func (h holding) took() time.Duration { return h.To - h.From }

// blockers are those whom an acquire waited for.
type blockers struct {
	holders []holding
	// waiters were ahead in the queue, and no grant to them is known. They may have given up, or have had the lock
	// without being traced.
	waiters int
	// unexplained is the time in the queue for which no holder is recorded, as after a restart of the agent.
	unexplained time.Duration
}

// String completes "The acquire waited behind ...". It returns "" if too little is known.
func (b blockers) String() string {
	if len(b.holders) == 0 {
		return ""
	}
	longest := slices.MaxFunc(b.holders, func(x, y holding) int { return cmp.Compare(x.took(), y.took()) })
	switch {
	case b.unexplained > longest.took():
		return ""
	case b.waiters == 1:
		return longest.fullName + " or an earlier waiter"
	case b.waiters > 1:
		return fmt.Sprintf("%s or %d earlier waiters", longest.fullName, b.waiters)
	case len(b.holders) > 1:
		return fmt.Sprintf("%s, the longest of %d holders", longest.fullName, len(b.holders))
	}
	return longest.fullName
}

// add adds a period. A hold that several waits have seen is listed once, and so are permits that follow each other.
func (b *blockers) add(h holding) {
	i := slices.IndexFunc(b.holders, func(known holding) bool {
		return known.Token == h.Token || (known.fullName == permitHolders && h.fullName == permitHolders && known.To == h.From)
	})
	if i < 0 {
		b.holders = append(b.holders, h)
		return
	}
	b.holders[i].To = max(b.holders[i].To, h.To)
}

// behind says whom an acquire waited for.
func (r *receiver) behind(s *spans.Span) string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.blockersOf(s).String()
}

// blockersOf returns the lock's successive holders while the acquire s waited. The caller holds r.mu.
func (r *receiver) blockersOf(s *spans.Span) blockers {
	b := blockers{holders: []holding{}, unexplained: s.Waited()}
	for _, wait := range s.Waits() {
		first, who := wait.HeldBy()
		if first == 0 {
			continue
		}
		from := wait.Began() - s.Began()
		to := from + wait.Took()
		h := holding{first, who, from, to, wait.Holder()}.inMode(spans.Attribute(wait.GetAttributes(), "raftlock.holder.mode"))
		earlier := r.grantsDuring(wait)
		for _, g := range earlier {
			h.To = min(max(g.at-s.Began(), h.From), to)
			b.add(h)
			owner := r.ownerOf(g)
			name := fmt.Sprintf("%s on %s (token %d)", cmp.Or(owner, "a client"), g.agent, g.token)
			h = holding{g.token, cmp.Or(owner, g.agent), h.To, to, name}.inMode(g.mode)
		}
		b.add(h)
		b.waiters = max(b.waiters, int(wait.Position())-1-len(earlier))
		b.unexplained -= wait.Took()
	}
	return b
}

// grantsDuring returns the grants to others during a wait.
//
// Grants are selected and ordered by fencing token. Timestamps are less reliable, because the hosts' clocks may differ.
func (r *receiver) grantsDuring(wait *spans.Span) (earlier []grant) {
	first, _ := wait.HeldBy()
	own, _ := wait.Granted()
	lock := wait.Lock() // unlike the SDK's span, it has a tenant's prefix
	for _, g := range r.grants {
		before := g.token < own || (own == 0 && g.at < wait.Began()+wait.Took())
		if g.lock == lock && g.token > first && before {
			earlier = append(earlier, g)
		}
	}
	slices.SortFunc(earlier, func(a, b grant) int { return cmp.Compare(a.token, b.token) })
	return earlier
}

// ownerOf returns the owner name of a grant's request. A session's request has none.
func (r *receiver) ownerOf(g grant) string {
	for _, received := range r.all[g.trace] {
		if request := received.ScopeSpans[0].Spans[0]; string(request.GetSpanId()) == g.parent {
			return spans.Attribute(request.GetAttributes(), "raftlock.owner")
		}
	}
	return ""
}
