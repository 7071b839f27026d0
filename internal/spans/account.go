package spans

// This file puts the leader's account of a wait into words.

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"time"

	otlp "go.opentelemetry.io/proto/otlp/trace/v1"
)

// holdEndings completes "... which had it for 5.02s", for each value of raftlock.holder.ended that comes with a time.
var holdEndings = map[string]string{
	"released":   "and released it",
	"still_held": "and still had it",
	"exited":     "until its process ended",
	"closed":     "until it closed its client",
	"expired":    "until its lease ran out",
	"lost":       "until its lease or its maximum time ran out",
	"revoked":    "and was force-released",
	"cancelled":  "until its client gave it up",
}

// IsHolderLink reports whether a link points to the holder's acquire.
func IsHolderLink(l *otlp.Span_Link) bool {
	return Attribute(l.GetAttributes(), "raftlock.link") == "holder"
}

// seconds returns 0 if the span lacks the attribute.
func (s *Span) seconds(key string) time.Duration {
	n, _ := strconv.ParseFloat(s.own(key), 64)
	return time.Duration(n * float64(time.Second))
}

// accounted returns how much of a wait span its account covers.
func (s *Span) accounted() time.Duration {
	if s.own("wait.holders") == "" {
		return 0
	}
	return s.Took() - s.seconds("wait.unknown_seconds")
}

// accountSpan returns the span of an acquire that says most about who was in the way. That is the wait with the longest
// account, or else the first span that names a holder, or else s.
func (s *Span) accountSpan() *Span {
	if waits := s.Waits(); len(waits) > 0 {
		if best := slices.MaxFunc(waits, func(a, b *Span) int { return cmp.Compare(a.accounted(), b.accounted()) }); best.accounted() > 0 {
			return best
		}
	}
	return cmp.Or(s.Find(func(s *Span) bool { return s.own("holder.token") != "" }), s)
}

// account says who was in the way of an acquire. Its two results together complete "7.20s in the queue, ".
func (s *Span) account(holder Client) (behind, rest string) {
	wait := s.accountSpan()
	if wait.accounted() <= 0 {
		const onlyFirst = "; who had it later is not known"
		switch {
		case holder.Token == "":
			return "behind an unknown holder", ""
		case wait.own("holder.ended") == "kept":
			return "at first behind a minimum time", ", which " + holder.name() + " had left behind" + onlyFirst
		}
		return "at first behind " + holder.name(), onlyFirst
	}
	behind, rest = "behind "+holder.name(), wait.holdText()
	kept := wait.seconds("wait.kept_seconds")
	keeping := fmt.Sprintf("kept %s for %s without a holder", thingOf(wait.own("mode")), durationText(kept))
	switch {
	case holder.Token == "" && kept <= 0:
		behind, rest = "behind an unknown holder", ""
	case holder.Token == "":
		behind, rest = "behind a minimum time", ", which "+keeping
	case kept > wait.Took()/2:
		behind, rest = "behind a minimum time", ", which "+keeping+", and "+behind+rest
	case kept > 0:
		rest += "; a minimum time " + keeping
	}
	if waited := s.Waited(); waited-wait.accounted() > waited/100 {
		rest += fmt.Sprintf("; %s of the wait are not accounted for, as after an election or a restart", durationText(waited-wait.accounted()))
	}
	return behind, rest
}

// holdText follows the name of a wait's holder.
func (s *Span) holdText() string {
	had, ended := thingOf(s.own("holder.mode")), s.own("holder.ended")
	if s.own("holder.mode") == "shared" {
		had += " as a reader"
	}
	text := fmt.Sprintf(", which had %s for %s %s", had, durationText(s.seconds("holder.seconds")), cmp.Or(holdEndings[ended], "("+shortened(ended)+")"))
	if holders, _ := strconv.Atoi(s.own("wait.holders")); holders > 1 {
		text += fmt.Sprintf(", the longest of %d holders", holders)
	}
	if s.own("mode") == "shared" && s.own("holder.mode") == "shared" {
		text += "; a writer was ahead in the queue"
	}
	return text
}

// thingOf returns what a holder in this mode has.
func thingOf(mode string) string {
	if mode == "permit" {
		return "a permit"
	}
	return "it"
}
