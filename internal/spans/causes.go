package spans

import (
	"cmp"
	"slices"
	"time"
)

// Cause is a part of an acquire's time. In JSON, Took is in nanoseconds.
type Cause struct {
	// Span is the name of the spans that cover this time, or empty if none does.
	Span string `json:"span"`
	// Text completes "The acquire spent this time ...".
	Text string        `json:"text"`
	Took time.Duration `json:"took"`
}

// ranking lists the spans that explain time. Where spans overlap, the time goes to the one that is listed
// first. For example, nobody in a lock's queue gets the lock without a leader, and the commits that renew a
// wait do not delay it. The last entry gets the rest of the time.
var ranking = []Cause{
	{Span: "no agent", Text: "with no agent"},
	{Span: "no leader", Text: "with no leader"},
	{Span: "open session", Text: "opening the session"},
	{Span: "renew", Text: "renewing the lease before the grant"},
	{Span: "wait", Text: "in the queue"},
	{Span: "append", Text: "writing to the leader's disk"},
	{Span: "replicate", Text: "replicating to the voters' disks"},
	{Span: "apply", Text: "changing the leader's state"},
	{Span: "queue", Text: "waiting for the leader's earlier disk writes"},
	{Span: "backlog", Text: "in the backlog"},
	{Span: "forward", Text: "waiting for the leader's answer"},
	{Text: "outside any recorded step"},
}

// minorShare is the share of an acquire's time below which a cause is left out.
const minorShare = 0.05

// Causes says where an acquire's time went, the largest part first. No time is counted twice. Minor causes
// are left out, except for the lock's queue.
func (s *Span) Causes() []Cause {
	causes := slices.DeleteFunc(s.divideAmong(ranking), func(c Cause) bool {
		return c.Took <= 0 || c.Span != "wait" && c.Took.Seconds() < minorShare*s.Took().Seconds()
	})
	slices.SortStableFunc(causes, func(a, b Cause) int { return cmp.Compare(b.Took, a.Took) })
	return causes
}

// Waited returns how long an acquire was in the lock's queue, whatever else happened meanwhile.
func (s *Span) Waited() time.Duration { return s.divideAmong([]Cause{{Span: "wait"}, {}})[0].Took }

// divideAmong gives each moment of s to the first of the causes whose span covers it, or else to the last.
func (s *Span) divideAmong(ranked []Cause) []Cause {
	type edge struct {
		at           time.Duration
		rank, change int
	}
	rest, all := len(ranked)-1, max(s.Took(), 0)
	edges := []edge{{0, rest, +1}, {all, rest, -1}}
	for _, x := range s.Steps() {
		rank := slices.IndexFunc(ranked, func(c Cause) bool { return c.Span == x.Name })
		if from, to := max(x.From, 0), min(x.From+x.Took, all); rank >= 0 && from < to {
			edges = append(edges, edge{from, rank, +1}, edge{to, rank, -1})
		}
	}
	slices.SortFunc(edges, func(a, b edge) int { return cmp.Compare(a.at, b.at) })
	causes, open := slices.Clone(ranked), make([]int, len(ranked))
	var last time.Duration
	for _, e := range edges {
		if first := slices.IndexFunc(open, func(spans int) bool { return spans > 0 }); first >= 0 {
			causes[first].Took += e.at - last
		}
		open[e.rank] += e.change
		last = e.at
	}
	return causes
}

// Waits returns the wait spans of an acquire, the earliest first. There are several if it queued again or its
// agent restarted. Those of an SDK and of the agent can overlap.
func (s *Span) Waits() (waits []*Span) {
	if s.GetName() == "wait" {
		return []*Span{s}
	}
	for _, b := range s.Below {
		waits = append(waits, b.Waits()...)
	}
	slices.SortStableFunc(waits, func(a, b *Span) int { return cmp.Compare(a.Began(), b.Began()) })
	return waits
}

// Behind names the holder of the longest wait that records one. It returns "" if none does.
func (s *Span) Behind() (holder string) {
	var longest time.Duration
	for _, wait := range s.Waits() {
		if wait.Holder() != "" && wait.Took() >= longest {
			holder, longest = wait.Holder(), wait.Took()
		}
	}
	return holder
}
