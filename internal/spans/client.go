package spans

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// textMax is how many characters are shown of the name of a program, an owner or a root span.
const textMax = 80

// Client is what spans say about a holder or a waiter. Any field may be empty, and the texts are untrusted.
type Client struct {
	// Program is the name of the client's program, and Doing that of its root span.
	Program, Doing           string
	Owner, Agent, PID, Token string
	// Trace and Span are the ids of a span of the client's acquire.
	Trace, Span string
}

// Waiter returns who made an acquire.
func (s *Span) Waiter() Client {
	c := Client{Program: s.attribute("command"), Owner: s.attribute("owner"), PID: s.attribute("pid"), Trace: string(s.GetTraceId()), Span: string(s.GetSpanId())}
	if request := s.Find(func(s *Span) bool { return s.IsAcquire() && !s.IsCall() }); request != nil {
		c.Agent = request.Process
	}
	if s.IsCall() {
		c.Program = cmp.Or(c.Program, s.Process)
	}
	return c
}

// Holder returns who was in the way of an acquire. Its token is empty if no span names a holder.
func (s *Span) Holder() Client {
	from := s.accountSpan()
	c := Client{Token: from.own("holder.token"), Program: from.own("holder.command"), Owner: from.own("holder.owner"), Agent: from.own("holder.agent"), PID: from.own("holder.pid")}
	if i := slices.IndexFunc(from.GetLinks(), IsHolderLink); i >= 0 {
		c.Trace, c.Span = string(from.Links[i].GetTraceId()), string(from.Links[i].GetSpanId())
	}
	return c
}

// name names the client in a few words, as in "checkout, POST /orders".
func (c Client) name() string {
	return listed(shortened(cmp.Or(c.Program, c.Owner, "a client")), shortened(c.Doing))
}

// String names the client, and adds what tells it from other workers of its program.
func (c Client) String() string {
	where := labeled("on", c.Agent)
	if c.Program != "" {
		where = cmp.Or(where, labeled("owner", c.Owner))
	}
	if details := listed(where, labeled("pid", c.PID), labeled("token", c.Token)); details != "" {
		return c.name() + " (" + details + ")"
	}
	return c.name()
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
