package traceviewer

// This file remembers the grants to waiters. The receiver's mutex guards them.

import (
	"slices"
	"sort"
	"time"

	"github.com/raftlock/raftlock/internal/spans"
)

// grantsKept is how many grants are remembered.
const grantsKept = 10_000

// grant records that somebody was granted a lock.
type grant struct {
	token       uint64
	at          time.Duration // since 1970
	mode, lock  string
	agent       string // of the waiter
	trace, span string // ids of the request's span, or of one below it
	// seenBy is set if the grant is known only from this wait, which began behind it.
	seenBy *spans.Span
}

// isJoint reports whether others may have held the lock at the same time.
func (g *grant) isJoint() bool { return g.mode == "shared" || g.mode == "permit" }

// noteGrant records the grant if s is a wait span that ended in one.
func (r *receiver) noteGrant(s *spans.Span) {
	token, at := s.Granted()
	if token == 0 {
		return
	}
	g := &grant{
		token: token, at: at, mode: spans.Attribute(s.GetAttributes(), "raftlock.mode"), lock: s.Lock(),
		agent: s.Process, trace: string(s.GetTraceId()), span: string(s.GetParentSpanId()),
	}
	r.grants = append(r.grants, g)
	r.grantsOf[g.lock] = slices.Insert(r.grantsOf[g.lock], indexAfter(r.grantsOf[g.lock], token), g)
	if len(r.grants) > grantsKept {
		r.forgetOldestGrant()
	}
}

func (r *receiver) forgetOldestGrant() {
	g := r.grants[0]
	r.grants = r.grants[1:]
	i := slices.Index(r.grantsOf[g.lock], g)
	if r.grantsOf[g.lock] = slices.Delete(r.grantsOf[g.lock], i, i+1); len(r.grantsOf[g.lock]) == 0 {
		delete(r.grantsOf, g.lock)
	}
}

// indexAfter returns the index of the first grant with a higher token.
func indexAfter(sorted []*grant, token uint64) int {
	return sort.Search(len(sorted), func(i int) bool { return sorted[i].token > token })
}

// grantsDuring returns the grants to others during a wait. The caller must not change them.
//
// Grants are selected and ordered by fencing token. Timestamps are less reliable, because the hosts' clocks may differ.
func (r *receiver) grantsDuring(wait *spans.Span) []*grant {
	grants := r.grantsOf[wait.Lock()] // unlike the SDK's span, it has a tenant's prefix
	grants = grants[indexAfter(grants, wait.Holder().Token):]
	if own, _ := wait.Granted(); own != 0 {
		return grants[:indexAfter(grants, own-1)]
	}
	ended := wait.Began() + wait.Took()
	return slices.DeleteFunc(slices.Clone(grants), func(g *grant) bool { return g.at >= ended })
}

// holderOf returns what is known of a grant's holder. A plain request has an owner's name, and a session's has a
// process id and a program's name.
func (r *receiver) holderOf(g *grant) spans.Holder {
	h := spans.Holder{Token: g.token, Agent: g.agent, Trace: g.trace}
	if g.seenBy != nil {
		h = g.seenBy.Holder()
	} else if request := r.span(g.trace, g.span); request != nil {
		of := func(key string) string { return spans.Attribute(request.GetAttributes(), "raftlock."+key) }
		h.Program, h.Owner, h.PID = of("command"), of("owner"), of("pid")
	}
	if root, _ := r.rootOf(g); root != nil {
		h.Doing = root.GetName()
	}
	return h
}
