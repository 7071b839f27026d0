package traceviewer

import (
	"cmp"
	"encoding/hex"
	"slices"
	"time"

	"github.com/raftlock/raftlock/internal/spans"
)

const (
	// acquiresDrawn is the maximum number of acquires on the page.
	acquiresDrawn = 50
	// grantsKept is how many grants are remembered.
	grantsKept = 10_000
)

// drawing is the JSON form of an acquire for the web page. Durations are in nanoseconds.
type drawing struct {
	ID      string        `json:"id"`
	Trace   string        `json:"trace"`
	Ended   time.Time     `json:"ended"`
	Lock    string        `json:"lock"`
	Outcome string        `json:"outcome"`
	Took    time.Duration `json:"took"`
	Waited  time.Duration `json:"waited"`
	Behind  string        `json:"behind"`
	Causes  []spans.Cause `json:"causes"`
	Steps   []spans.Step  `json:"steps"`
	Holders []holding     `json:"holders"`
}

// holding is a period during a wait in which another client held the lock.
type holding struct {
	Token uint64 `json:"token"`
	Who   string `json:"who"`
	// From and To are counted from the beginning of the acquire.
	From time.Duration `json:"from"`
	To   time.Duration `json:"to"`
}

// grant records that a waiter was granted a lock.
type grant struct {
	lock          string
	token         uint64
	agent         string        // of the waiter
	trace, parent string        // ids of the request's trace, and of its span
	at            time.Duration // since 1970
}

// noteGrant records the grant if s is a wait span that ended in one. The caller holds r.mu.
func (r *receiver) noteGrant(s *spans.Span) {
	if token, at := s.Granted(); token != 0 {
		r.grants = append(r.grants, grant{s.Lock(), token, s.Process, string(s.GetTraceId()), string(s.GetParentSpanId()), at})
		r.grants = r.grants[max(0, len(r.grants)-grantsKept):]
	}
}

// drawings returns the last slow acquires, the newest first.
func (r *receiver) drawings() []drawing {
	r.mu.Lock()
	defer r.mu.Unlock()
	all := []drawing{}
	for _, s := range r.ready {
		d := drawing{
			ID: hex.EncodeToString(s.GetSpanId()), Trace: hex.EncodeToString(s.GetTraceId()), Ended: time.Unix(0, int64(s.GetEndTimeUnixNano())),
			Lock: s.Lock(), Outcome: s.Outcome(), Took: s.Took(), Steps: s.Steps(), Holders: []holding{},
			Causes: s.Causes(), Waited: s.Waited(), Behind: s.Behind(),
		}
		for _, wait := range s.Waits() {
			for _, h := range r.holders(s, wait) {
				d.addHolder(h)
			}
		}
		all = append(all, d)
	}
	slices.SortStableFunc(all, func(a, b drawing) int { return b.Ended.Compare(a.Ended) })
	return all
}

// addHolder adds a period to d.Holders. A hold that several waits have seen is listed once.
func (d *drawing) addHolder(h holding) {
	if i := slices.IndexFunc(d.Holders, func(known holding) bool { return known.Token == h.Token }); i >= 0 {
		d.Holders[i].To = max(d.Holders[i].To, h.To)
		return
	}
	d.Holders = append(d.Holders, h)
}

// holders returns the lock's successive holders while the acquire s waited. The wait span names
// only the first holder. Later holders were waiters themselves, so they are found in r.grants.
//
// Holders are selected and ordered by fencing token, which rises with each grant. Timestamps are
// less reliable, because the hosts' clocks may differ.
func (r *receiver) holders(s, wait *spans.Span) []holding {
	first, who := wait.HeldBy()
	if first == 0 {
		return []holding{}
	}
	own, _ := wait.Granted()
	from, to := wait.Began()-s.Began(), wait.Began()+wait.Took()-s.Began()
	var between []grant
	for _, g := range r.grants {
		if g.lock == s.Lock() && g.token > first && (g.token < own || own == 0 && g.at-s.Began() < to) {
			between = append(between, g)
		}
	}
	slices.SortFunc(between, func(a, b grant) int { return cmp.Compare(a.token, b.token) })
	all := []holding{{Token: first, Who: who, From: from, To: to}}
	for _, g := range between {
		last := &all[len(all)-1]
		last.To = min(max(g.at-s.Began(), last.From), to)
		all = append(all, holding{Token: g.token, Who: r.who(g), From: last.To, To: to})
	}
	return all
}

// who returns the owner name of a grant's request or, if that is unknown, the waiter's agent.
func (r *receiver) who(g grant) string {
	for _, received := range r.all[g.trace] {
		if request := received.ScopeSpans[0].Spans[0]; string(request.GetSpanId()) == g.parent {
			return cmp.Or(spans.Attribute(request.GetAttributes(), "raftlock.owner"), g.agent)
		}
	}
	return g.agent
}
