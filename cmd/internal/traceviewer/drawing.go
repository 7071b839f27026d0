package traceviewer

import (
	"encoding/hex"
	"slices"
	"time"

	"github.com/raftlock/raftlock/internal/spans"
)

// acquiresDrawn is the maximum number of acquires on the page.
const acquiresDrawn = 50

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

// drawings returns the last slow acquires, the newest first.
func (r *receiver) drawings() []drawing {
	r.mu.Lock()
	defer r.mu.Unlock()
	all := []drawing{}
	for _, s := range r.ready {
		blockers := r.blockersOf(s)
		d := drawing{
			ID: hex.EncodeToString(s.GetSpanId()), Trace: hex.EncodeToString(s.GetTraceId()), Ended: time.Unix(0, int64(s.GetEndTimeUnixNano())),
			Lock: s.Lock(), Outcome: s.Outcome(), Took: s.Took(), Steps: s.Steps(), Holders: blockers.holders,
			Causes: s.Causes(), Waited: s.Waited(), Behind: blockers.String(),
		}
		all = append(all, d)
	}
	slices.SortStableFunc(all, func(a, b drawing) int { return b.Ended.Compare(a.Ended) })
	return all
}
