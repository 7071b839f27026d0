package spans

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"
)

// barWidth is the width of the bar that shows when a span began and ended.
const barWidth = 24

// sdkCall is the name of the span that an SDK makes for an acquire.
const sdkCall = "raftlock.acquire"

// meanings maps the names of RaftLock's spans to descriptions for display.
var meanings = map[string]string{
	"serve":     "the request at its agent",
	"forward":   "ask the leader",
	"commit":    "the leader's work",
	"queue":     "until it begins",
	"append":    "its disk",
	"replicate": "until a majority has it too",
	"apply":     "change the state",
	"wait":      "in the lock's queue",
	"no leader": "the agent reaches no leader",
	"backlog":   "not sent yet, because the leader is busy",
	"renew":     "renew the lease before the grant",

	sdkCall:        "the application's call",
	"no agent":     "the application reaches no agent",
	"open session": "open or resume the session",
}

// acquires lists the span names of acquires made without a session.
var acquires = []string{"POST /locks/acquire", "raftlock.v1.RaftLock/Acquire", "raftlock.v1.RaftLock/Take"}

// IsAcquire reports whether an SDK or an agent made the span for an application's acquire.
func (s *Span) IsAcquire() bool {
	if s.GetName() == "serve" {
		return Attribute(s.GetAttributes(), "raftlock.request") == "acquire"
	}
	return s.GetName() == sdkCall || slices.Contains(acquires, s.GetName())
}

// Call returns the span of the SDK's call that made the request s. Without one, it returns s.
func (s *Span) Call() *Span {
	if s.Above != nil && s.Above.GetName() == sdkCall {
		return s.Above
	}
	return s
}

// MayLackCall reports whether the span of an SDK's call may still arrive for the request s.
func (s *Span) MayLackCall() bool {
	return s.GetName() == "serve" && s.Above == nil && len(s.GetParentSpanId()) > 0
}

// IsWhole reports whether the agent's and the leader's spans below s have all arrived.
func (s *Span) IsWhole() bool {
	endedCall := func(b *Span) bool { return b.IsAcquire() && b.Outcome() == s.Outcome() }
	if s.GetName() == sdkCall && !slices.ContainsFunc(s.Below, endedCall) {
		return false
	}
	return s.Find(func(s *Span) bool { return s.GetName() == "forward" && len(s.Below) == 0 }) == nil
}

// attribute returns the first value of the attribute "raftlock."+key in the span tree.
func (s *Span) attribute(key string) string {
	has := func(s *Span) bool { return Attribute(s.GetAttributes(), "raftlock."+key) != "" }
	if found := s.Find(has); found != nil {
		return Attribute(found.GetAttributes(), "raftlock."+key)
	}
	return ""
}

// Step is a span prepared for display. In JSON, its durations are in nanoseconds.
type Step struct {
	Name string `json:"name"`
	// Means describes the step. It is empty for the spans of other programs.
	Means   string `json:"means"`
	Process string `json:"process"`
	// Holder names who had the lock when the step began, if the span records that.
	Holder string `json:"holder"`
	// Folded marks a step that took under a hundredth of the time.
	Folded bool `json:"folded"`
	// Depth is the nesting level: 0 for the root span, 1 for its children, and so on.
	Depth int `json:"depth"`
	// From is the start of this step, relative to the start of the first.
	From time.Duration `json:"from"`
	Took time.Duration `json:"took"`
}

// Steps returns s and all spans below it. Names in them are untrusted input.
func (s *Span) Steps() []Step {
	var steps []Step
	var add func(x *Span, depth int, from time.Duration)
	add = func(x *Span, depth int, from time.Duration) {
		steps = append(steps, Step{
			Name: x.GetName(), Means: meanings[x.GetName()], Process: x.Process, Holder: x.Holder().String(),
			Folded: x.Took() < s.Took()/100, Depth: depth, From: from, Took: x.Took(),
		})
		for _, b := range x.Below {
			offset := b.Began() - x.Began()
			if b.GetName() == "commit" && b.Process != x.Process { // the leader's clock may differ
				offset = max(0, min(offset, x.Took()-b.Took()))
			}
			add(b, depth+1, from+offset)
		}
	}
	add(s, 0, 0)
	return steps
}

// Lines formats a span tree, with one line for each step that is not folded. The names are untrusted, so the
// caller must replace unprintable characters.
func (s *Span) Lines() []string {
	lines, folded := []string{}, 0
	for _, x := range s.Steps() {
		if x.Folded {
			folded++
			continue
		}
		text := strings.Repeat("  ", x.Depth) + x.Name
		if x.Means != "" {
			text = fmt.Sprintf("%-21s %s", text, x.Means)
		}
		if x.Holder != "" {
			text += "; " + x.Holder + " has it"
			if x.Name == "wait" {
				text += " at first"
			}
		}
		lines = append(lines, fmt.Sprintf("%10s |%s| %-10s %s", durationText(x.Took), bar(x, s.Took()), x.Process, text))
	}
	last := fmt.Sprintf("trace %x", s.GetTraceId())
	if folded > 0 {
		last += fmt.Sprintf("; %d of %d steps took under 1%% of the time, and only the web page has them", folded, folded+len(lines))
	}
	return append(lines, last)
}

// Summary returns one line with an acquire's outcome, its duration and its causes, the main one first.
// behind says whom it waited for, if that is known.
func (s *Span) Summary(behind string) string {
	text := fmt.Sprintf("%q: %s after %s", s.Lock(), s.Outcome(), durationText(s.Took()))
	if len(s.Below) == 0 {
		return text
	}
	for _, c := range s.Causes() {
		text += fmt.Sprintf("; %s of it %s", durationText(c.Took), c.Text)
		if c.Span == "wait" {
			text += ", behind " + cmp.Or(behind, "somebody")
		}
	}
	return text
}

// Lock returns the name of the lock that a request is for.
func (s *Span) Lock() string { return s.attribute("lock") }

// Outcome says how a request ended, such as "granted" or "refused".
func (s *Span) Outcome() string {
	var lastWait *Span
	if waits := s.Waits(); len(waits) > 0 {
		lastWait = waits[len(waits)-1]
	}
	outcome := cmp.Or(Attribute(s.GetAttributes(), "raftlock.outcome"), lastWait.attribute("outcome"), s.attribute("outcome"), "ended")
	if outcome == "held" {
		return "granted"
	}
	return outcome
}

// Granted returns the fencing token and Unix time of the grant that ended a wait span. The token is
// 0 if s has no "granted" event.
func (s *Span) Granted() (token uint64, at time.Duration) {
	for _, e := range s.GetEvents() {
		if e.GetName() == "granted" {
			return number(Attribute(e.GetAttributes(), "raftlock.token")), time.Duration(e.GetTimeUnixNano())
		}
	}
	return 0, 0
}

// Position returns the place in the queue at which a wait span began, or 0 if it records none.
func (s *Span) Position() uint64 { return number(Attribute(s.GetAttributes(), "raftlock.position")) }

// number returns 0 if the text is not a number.
func number(text string) uint64 {
	n, err := strconv.ParseUint(text, 10, 64)
	if err != nil {
		return 0
	}
	return n
}

// bar draws the start and end of a step, relative to the total duration.
func bar(x Step, all time.Duration) string {
	all = max(all, 1)
	place := func(t time.Duration) int {
		return int(math.Round(float64(min(max(t, 0), all)) / float64(all) * barWidth))
	}
	from := min(place(x.From), barWidth-1)
	to := max(place(x.From+x.Took), from+1)
	return strings.Repeat(" ", from) + strings.Repeat("=", to-from) + strings.Repeat(" ", barWidth-to)
}

func durationText(d time.Duration) string {
	if d >= time.Second {
		return fmt.Sprintf("%.2fs", d.Seconds())
	}
	return fmt.Sprintf("%.2fms", d.Seconds()*1000)
}
