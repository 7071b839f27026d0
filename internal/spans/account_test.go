package spans

import (
	"strings"
	"testing"

	otlp "go.opentelemetry.io/proto/otlp/trace/v1"
)

// pairs turns "a=b c=d" into the attributes raftlock.a and raftlock.c.
func pairs(text string) (all []string) {
	for pair := range strings.FieldsSeq(text) {
		key, value, _ := strings.Cut(pair, "=")
		all = append(all, "raftlock."+key, value)
	}
	return all
}

func reportOf(all ...*otlp.ResourceSpans) Report {
	s := Trees(all)[0]
	return s.Report(s.Waiter(), s.Holder())
}

const (
	billing = "holder.token=7 holder.owner=uid:0@n1 holder.command=billing "
	had     = billing + "holder.seconds=5.02 wait.holders=1 "
)

func TestTheAccountInWords(t *testing.T) {
	const hadIt = "behind billing, which had it for 5.02s "
	for attributes, want := range map[string]string{
		billing + "holder.seconds=5.02 wait.holders=2 holder.ended=released": hadIt + "and released it, the longest of 2 holders",

		had + "holder.ended=still_held": hadIt + "and still had it",
		had + "holder.ended=exited":     hadIt + "until its process ended",
		had + "holder.ended=closed":     hadIt + "until it closed its client",
		had + "holder.ended=expired":    hadIt + "until its lease ran out",
		had + "holder.ended=lost":       hadIt + "until its lease or its maximum time ran out",
		had + "holder.ended=revoked":    hadIt + "and was force-released",
		had + "holder.ended=cancelled":  hadIt + "until its client gave it up",
		had + "holder.ended=new":        hadIt + "(new)",

		had + "holder.ended=released holder.mode=shared":             "behind billing, which had it as a reader for 5.02s and released it",
		had + "holder.ended=released holder.mode=shared mode=shared": "behind billing, which had it as a reader for 5.02s and released it; a writer was ahead in the queue",
		had + "holder.ended=still_held holder.mode=permit":           "behind billing, which had a permit for 5.02s and still had it",

		had + "holder.ended=released wait.kept_seconds=2.18": hadIt + "and released it; a minimum time kept it for 2.18s without a holder",
		"wait.holders=0 wait.kept_seconds=7.2 mode=permit":   "behind a minimum time, which kept a permit for 7.20s without a holder",
		billing + "holder.seconds=1.2 wait.holders=1 holder.ended=released wait.kept_seconds=6": "behind a minimum time, which kept it for 6.00s without a holder, " +
			"and behind billing, which had it for 1.20s and released it",

		had + "holder.ended=released wait.unknown_seconds=2.18":                                     hadIt + "and released it; 2.18s of the wait are not accounted for, as after an election or a restart",
		billing + "wait.unknown_seconds=7.2":                                                        "at first behind billing; who had it later is not known",
		billing + "wait.unknown_seconds=7.2 holder.ended=kept":                                      "at first behind a minimum time, which billing had left behind; who had it later is not known",
		billing + "position=1":                                                                      "at first behind billing; who had it later is not known", // an agent of 0.17.0
		"holder.token=7 holder.owner=job-3 holder.seconds=7.2 wait.holders=1 holder.ended=released": "behind job-3, which had it for 7.20s and released it",
		"wait.holders=0": "behind an unknown holder",
		"":               "behind an unknown holder",
	} {
		r := reportOf(span("n2", "s", "", "serve", 0, 7200), span("n2", "w", "s", "wait", 0, 7200, pairs(attributes)...))
		if got := r.Causes[0]; got != "7.20s in the queue, "+want || !strings.HasPrefix(want, r.Brief) {
			t.Errorf("%s:\n got %s (%s)\nwant %s", attributes, got, r.Brief, want)
		}
	}
}

func TestAnAgentRestartsDuringAWait(t *testing.T) {
	type spans = []*otlp.ResourceSpans
	stopped := spans{span("n2", "s", "c", "serve", 0, 3100, pairs("outcome=unknown")...), span("n2", "w", "s", "wait", 0, 3100, pairs(billing)...)}
	call := spans{span("shop", "c", "", "raftlock.acquire", 0, 13000, pairs("outcome=held")...), span("shop", "all", "c", "wait", 0, 13000)}
	const granted = "granted after 13.00s, and its agent was restarted or out of reach meanwhile; 13.00s in the queue, "
	for _, c := range []struct {
		spans spans
		want  string
	}{
		{stopped, "interrupted after 3.10s, as by a restart of its agent, and may have gone on without a trace; 3.10s in the queue, at first behind billing; who had it later is not known"},
		{spans{span("n2", "s", "", "POST /locks/acquire", 0, 3100), span("n2", "f", "s", "forward", 0, 3100, pairs("outcome=unknown")...)},
			"interrupted after 3.10s, as by a restart of its agent, and may have gone on without a trace; 3.10s waiting for the leader's answer"},
		{append(stopped, call...), granted + "at first behind billing; who had it later is not known"},
		{append(call, span("shop", "killed", "c", "no agent", 3100, 4000)), granted + "behind an unknown holder"},
		{append(append(stopped, call...), span("n2", "again", "c", "wait", 7000, 13000, pairs(had+"holder.ended=released")...)),
			granted + "behind billing, which had it for 5.02s and released it; 7.00s of the wait are not accounted for, as after an election or a restart"},
	} {
		if got := reportOf(c.spans...).Summary(); got != `"": `+c.want {
			t.Errorf("got %s\nwant %s", got, c.want)
		}
	}
}

func TestARefusalNamesItsHolder(t *testing.T) {
	r := reportOf(span("n2", "s", "", "serve", 0, 200, pairs(billing+"outcome=refused")...))
	if r.Ending != "refused after 200.00ms" || r.Holder != "billing (owner uid:0@n1, token 7)" {
		t.Errorf("%+v", r)
	}
}

// The agent sends the wait of a cancelled acquire only when it has the leader's account.
func TestAQueuedAcquireIsNotWholeWithoutItsWait(t *testing.T) {
	if Trees(slow()[1:])[0].IsWhole() {
		t.Error("it is whole")
	}
}
