package spans

import (
	"cmp"
	"slices"
	"time"
)

// Cause is a part of an acquire's time.
type Cause struct {
	// Span is the name of the spans that cover this time, or empty if none does.
	Span string
	// Text completes "The acquire spent this time ...".
	Text string
	Took time.Duration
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
	causes := slices.DeleteFunc(s.divideAmong(ranking, withoutOutlastedOutages(s.Steps())), func(c Cause) bool {
		return c.Took <= 0 || c.Span != "wait" && c.Took.Seconds() < minorShare*s.Took().Seconds()
	})
	slices.SortStableFunc(causes, func(a, b Cause) int { return cmp.Compare(b.Took, a.Took) })
	return causes
}

// waitAfterOutage is how long an acquire must stay in the lock's queue after an outage, for that outage to count
// as time in the queue. The agent's log has the same rule (package explain).
const waitAfterOutage = 500 * time.Millisecond

// withoutOutlastedOutages cuts from each outage the part that lies in a wait, if the lock was still taken after it.
func withoutOutlastedOutages(steps []Step) []Step {
	slices.SortStableFunc(steps, func(a, b Step) int { return cmp.Compare(a.From, b.From) })
	cut := slices.Clone(steps)
	for _, wait := range steps {
		if wait.Name != "wait" {
			continue
		}
		until := blockedUntil(wait, steps)
		for i, x := range cut {
			if x.isOutage() && wait.From < x.end() && x.end() <= until {
				cut[i].Took = max(wait.From-x.From, 0)
			}
		}
	}
	return cut
}

// blockedUntil returns the end of a wait's last period of waitAfterOutage without an outage, or else the wait's
// start. steps are sorted by their start.
func blockedUntil(wait Step, steps []Step) time.Duration {
	until, recovered := wait.From, wait.From
	for _, x := range steps {
		if !x.isOutage() || x.From >= wait.end() {
			continue
		}
		if x.From-recovered >= waitAfterOutage {
			until = x.From
		}
		recovered = max(recovered, x.end())
	}
	if wait.end()-recovered >= waitAfterOutage {
		return wait.end()
	}
	return until
}

func (x Step) end() time.Duration { return x.From + x.Took }

func (x Step) isOutage() bool {
	return x.Name == "no agent" || x.Name == "no leader" || x.Name == "open session"
}

// Waited returns how long an acquire was in the lock's queue, whatever else happened meanwhile.
func (s *Span) Waited() time.Duration {
	return s.divideAmong([]Cause{{Span: "wait"}, {}}, s.Steps())[0].Took
}

// divideAmong gives each moment of s to the first of the causes whose span covers it, or else to the last.
func (s *Span) divideAmong(ranked []Cause, steps []Step) []Cause {
	type edge struct {
		at           time.Duration
		rank, change int
	}
	rest, all := len(ranked)-1, max(s.Took(), 0)
	edges := []edge{{0, rest, +1}, {all, rest, -1}}
	for _, x := range steps {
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
