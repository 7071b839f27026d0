package traceviewer

import (
	"encoding/hex"
	"fmt"
	"slices"
	"time"

	"github.com/raftlock/raftlock/internal/spans"
)

const (
	// acquiresDrawn is the maximum number of acquires on the page.
	acquiresDrawn = 50
	// holdersDrawn is the number of holders above which the short ones of an acquire are summed up.
	holdersDrawn = 100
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

// drawings returns the last slow acquires, the newest first.
func (r *receiver) drawings() []drawing {
	r.mu.Lock()
	defer r.mu.Unlock()
	all := []drawing{}
	for _, s := range r.ready {
		blockers := r.blockersOf(s)
		d := drawing{
			ID: hex.EncodeToString(s.GetSpanId()), Trace: hex.EncodeToString(s.GetTraceId()), Ended: time.Unix(0, int64(s.GetEndTimeUnixNano())),
			Lock: s.Lock(), Outcome: s.Outcome(), Took: s.Took(), Steps: s.Steps(), Holders: r.holdings(blockers.holders, s.Took()),
			Causes: s.Causes(), Waited: s.Waited(), Behind: r.describe(blockers),
		}
		all = append(all, d)
	}
	slices.SortStableFunc(all, func(a, b drawing) int { return b.Ended.Compare(a.Ended) })
	return all
}

// holding is the JSON form of a period, or of several short ones.
type holding struct {
	Token uint64 `json:"token"` // 0 for several
	Who   string `json:"who"`
	// From and To are counted from the beginning of the acquire.
	From time.Duration `json:"from"`
	To   time.Duration `json:"to"`
}

// holdings names the holders during an acquire that took this long.
func (r *receiver) holdings(periods []period, took time.Duration) []holding {
	all, many := []holding{}, len(periods) > holdersDrawn
	for len(periods) > 0 {
		short := 0
		for many && short < len(periods) && periods[short].took() <= took/holdersDrawn {
			short++
		}
		if p := periods[0]; short > 1 {
			all = append(all, holding{0, fmt.Sprintf("%d holders", short), p.from, periods[short-1].to})
		} else {
			who, _ := r.namesOf(p.grant)
			all = append(all, holding{p.token, who, p.from, p.to})
		}
		periods = periods[max(short, 1):]
	}
	return all
}
