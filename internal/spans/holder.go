package spans

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// textMax is how many characters are shown of the name of a program or a root span.
const textMax = 80

// Holder is what spans say about one hold of a lock. Any field may be empty, and the texts are untrusted.
type Holder struct {
	Token uint64
	// Program is the name of the holder's program, and Doing that of its root span.
	Program, Doing    string
	Owner, Agent, PID string
	// Trace and Span are the ids of a span of the holder's acquire.
	Trace, Span string
}

// Holder returns who had the lock when the span began. Its token is 0 if the span records no holder.
func (s *Span) Holder() Holder {
	of := func(key string) string { return Attribute(s.GetAttributes(), "raftlock.holder."+key) }
	h := Holder{Token: number(of("token")), Program: of("command"), Owner: of("owner"), Agent: of("agent"), PID: of("pid")}
	for _, link := range s.GetLinks() {
		if Attribute(link.GetAttributes(), "raftlock.link") == "holder" {
			h.Trace, h.Span = string(link.GetTraceId()), string(link.GetSpanId())
		}
	}
	return h
}

// Short names the holder in a few words, as in "checkout, POST /orders".
func (h Holder) Short() string {
	who := shortened(h.Program)
	if who == "" {
		who = listed(cmp.Or(h.Agent, h.Owner), labeled("pid", h.PID))
	}
	return listed(who, shortened(h.Doing))
}

// String names the holder, and adds what tells it from other workers of its program. It returns "" for no holder.
func (h Holder) String() string {
	if h.Token == 0 {
		return ""
	}
	who, where := cmp.Or(h.Owner, "a client"), ""
	if h.Program != "" {
		who, where = shortened(h.Program), cmp.Or(labeled("on", h.Agent), labeled("owner", h.Owner))
	} else if h.Agent != "" && !strings.HasSuffix(who, "@"+h.Agent) {
		who += " on " + h.Agent
	}
	details := listed(where, fmt.Sprint("token ", h.Token), labeled("pid", h.PID), labeled("trace", fmt.Sprintf("%x", h.Trace)))
	return fmt.Sprintf("%s (%s)", listed(who, shortened(h.Doing)), details)
}

// labeled returns "" if there is no value.
func labeled(label, value string) string {
	if value == "" {
		return ""
	}
	return label + " " + value
}

// listed joins the parts that are not empty.
func listed(parts ...string) string {
	return strings.Join(slices.DeleteFunc(parts, func(part string) bool { return part == "" }), ", ")
}

func shortened(text string) string {
	if short := fmt.Sprintf("%.*s", textMax, text); short != text {
		return short + "..."
	}
	return text
}
