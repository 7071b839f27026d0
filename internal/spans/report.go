package spans

import (
	"cmp"
	"fmt"
	"strings"
	"time"
)

// Report is all that is shown of an acquire, in the terminal and on the page. Its texts are untrusted.
type Report struct {
	ID    string        `json:"id"`
	Trace string        `json:"trace"`
	Lock  string        `json:"lock"`
	Ended time.Time     `json:"ended"`
	Took  time.Duration `json:"took"`
	// Ending completes "The acquire was ...", and each of Causes "The acquire spent ...". The main cause is first.
	Ending string   `json:"ending"`
	Causes []string `json:"causes"`
	// Brief is the main cause in a few words.
	Brief  string `json:"brief"`
	Waiter string `json:"waiter"`
	Holder string `json:"holder"` // empty if none is known
	Steps  []Step `json:"steps"`
}

// Report describes an acquire. waiter and holder are what Waiter and Holder return, perhaps with their root spans.
func (s *Span) Report(waiter, holder Client) Report {
	r := Report{
		ID: fmt.Sprintf("%x", s.GetSpanId()), Trace: fmt.Sprintf("%x", s.GetTraceId()), Lock: s.Lock(), Ended: time.Unix(0, int64(s.GetEndTimeUnixNano())),
		Took: s.Took(), Ending: s.ending(), Waiter: waiter.String(), Steps: s.Steps(),
	}
	if holder.Token != "" {
		r.Holder = listed(holder.String(), labeled("trace", fmt.Sprintf("%x", holder.Trace)))
	}
	for _, c := range s.Causes() {
		brief, text := c.Text, durationText(c.Took)+" "+c.Text
		if c.Span == "wait" {
			behind, rest := s.account(holder)
			brief, text = behind, text+", "+behind+rest
		}
		r.Brief, r.Causes = cmp.Or(r.Brief, brief), append(r.Causes, text)
	}
	return r
}

// Summary returns one line with the outcome, the duration and the causes.
func (r Report) Summary() string {
	parts := []string{fmt.Sprintf("%q: %s", r.Lock, r.Ending)}
	if len(r.Steps) > 1 {
		parts = append(parts, r.Causes...)
	}
	return strings.Join(parts, "; ")
}

// outcomes has the words for the values of raftlock.outcome that do not speak for themselves.
var outcomes = map[string]string{"held": "granted", "cancelled": "given up", "gone": "lost", "unknown": "interrupted"}

// ending says how and when an acquire ended, and whether its agent was away.
func (s *Span) ending() string {
	outcome := s.outcome()
	text := cmp.Or(outcomes[outcome], shortened(outcome), "ended") + " after " + durationText(s.Took())
	isCut := func(s *Span) bool { return s.GetName() == "serve" && s.own("outcome") == "unknown" }
	switch {
	case outcome == "unknown" && !s.IsCall():
		return text + ", as by a restart of its agent, and may have gone on without a trace"
	case s.Find(isCut) != nil || s.Named("no agent") != nil:
		return text + ", and its agent was restarted or out of reach meanwhile"
	}
	return text
}

// outcome returns a request's raftlock.outcome. A plain request has none of its own.
func (s *Span) outcome() string {
	var lastWait *Span
	if waits := s.Waits(); len(waits) > 0 {
		lastWait = waits[len(waits)-1]
	}
	return cmp.Or(s.own("outcome"), lastWait.attribute("outcome"), s.attribute("outcome"))
}
