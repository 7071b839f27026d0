package cli

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"

	raftlockv1 "github.com/raftlock/raftlock/api/raftlock/v1"
)

// whatIsLeft returns what an agent says of a cluster that has lost four of five voters.
func whatIsLeft(refusal string) *raftlockv1.RecoverResponse {
	return &raftlockv1.RecoverResponse{
		Refusal: refusal, BelongsTo: "lost", Voters: 5, Missing: []string{"n3", "n4", "n5", "n6"}, LeaseLeftNanos: uint64(7500 * time.Millisecond),
		Survivors: []*raftlockv1.Survivor{
			{Name: "n1", Voter: true, Term: 7, Index: 18231, Here: true, Recommended: true},
			{Name: "n2"},
		},
	}
}

func TestRecover(t *testing.T) {
	a, socket := startAgent(t)
	for _, c := range []struct {
		name         string
		args         []string
		left         *raftlockv1.RecoverResponse
		code         int
		out, err     string
		asked, never string
	}{
		{"nobody has said yes", []string{"recover"}, whatIsLeft(""), 64,
			"AGENT  VOTES  TERM  INDEX\nn1     yes    7     18231  newest copy of the locks, this host\nn2     no     -     -\n" +
				"no answer from 4 of 5 voters: n3, n4, n5, n6\nWhat was decided after index 18231 is forgotten",
			"nothing was done; this command needs confirmation: pass --yes", "", "recover"},
		{"it is done", []string{"recover", "--yes"}, whatIsLeft(""), 0,
			"a new cluster was made: lost-1-5a5a5a5a\nthese hosts follow: n2\nn3 does not follow: it does not answer\n" +
				"each data directory keeps the old files in the subdirectory old-lost\n" +
				"an agent with an empty data directory needs a host of the new cluster in --join\n" +
				"this host's agent is back, and the new cluster works\n",
			"waiting 8s for the last lease", "now=false empty=false", ""},
		{"what waiting does", []string{"recover"}, whatIsLeft(""), 64, "so all jobs that hold a lock lose it", "type yes at a terminal", "", "recover"},
		{"at once, without locks", []string{"recover", "--yes", "--now", "--empty"}, whatIsLeft(""), 0, "All locks are forgotten.", "", "now=true empty=true", ""},
		{"for a script", []string{"recover", "--yes", "--json"}, whatIsLeft(""), 0,
			`"cluster_id": "lost-1-5a5a5a5a"`, "", "now=false", ""},
		{"it is refused", []string{"recover", "--yes"}, whatIsLeft("n2 has a newer copy of the state; run it there"), 75, "newest copy",
			"raftlock: n2 has a newer copy of the state; run it there\n", "", "recover"},
		{"the cluster works", []string{"recover", "--yes"}, &raftlockv1.RecoverResponse{Refusal: "this cluster works"}, 75, "", "raftlock: this cluster works\n", "", "recover"},
		{"the hosts may still run", []string{"recover"}, whatIsLeft(""), 64, "make sure that these hosts are off", "", "", "recover"},
		{"a drill", []string{"recover"}, whatIsLeft(""), 64, "even if it is healthy. For a drill, first give this host a key of its own.", "", "", "recover"},
		{"a typing error", []string{"recover", "n1"}, nil, 64, "", "unknown command", "", "recover"},
		{"follow", []string{"follow"}, whatIsLeft(""), 0, "this host's agent is back", "", "", ""},
		{"follow what is none", []string{"follow", "other"}, nil, 75, "", "raftlock: cluster other was not made from this host's cluster\n", "", ""},
		{"disown", []string{"disown"}, nil, 0, "the old cluster ignores cluster lost-1-5a5a5a5a, and goes on", "waiting 31s for the last lease", "disown now=false", ""},
		{"disown at once", []string{"disown", "--now"}, nil, 0, "the old cluster ignores cluster lost-1-5a5a5a5a", "", "disown now=true", ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			a.Lost(c.left)
			before := len(a.Events())
			code, out, errs := typed(append([]string{"admin", "--admin-socket", socket}, c.args...)...)
			if code != c.code || !strings.Contains(trimLines(out), c.out) || !strings.Contains(errs, c.err) {
				t.Errorf("%d\n%s\n%s", code, out, errs)
			}
			asked := strings.Join(a.Events()[before:], ", ")
			if !strings.Contains(asked, c.asked) || c.never != "" && strings.Contains(asked, c.never) {
				t.Errorf("asked: %s", asked)
			}
		})
	}
}

// The agents cannot know the leases that only the lost voters had, so no form of the command promises when those end.
func TestRecoverSaysWhatItCannotKnow(t *testing.T) {
	a, socket := startAgent(t)
	for _, c := range []struct {
		flags   []string
		hasCopy bool
		want    string
	}{
		{nil, true, "The command waits 8s, which covers the default TTLs and the leases that these agents know.\n" + unknownLeases},
		{[]string{"--empty"}, false, "The command waits 8s, which covers the default TTLs and the leases that these agents know.\n" + unknownLeases},
		{[]string{"--now"}, true, "nobody knows for how long. With --now, their locks can get a second holder at once."},
		{[]string{"--empty", "--now"}, false, "nobody knows for how long. With --now, their locks can get a second holder at once."},
	} {
		left := whatIsLeft("")
		left.Survivors[0].Recommended = c.hasCopy
		a.Lost(left)
		_, out, _ := typed(append([]string{"admin", "--admin-socket", socket, "recover"}, c.flags...)...)
		if !strings.Contains(out, c.want) || strings.Contains(out, "at most") {
			t.Errorf("with %q, it prints:\n%s\nwant %q, and no upper limit", c.flags, out, c.want)
		}
	}
}

func TestRecoverNamesTheLongLeases(t *testing.T) {
	a, socket := startAgent(t)
	left := whatIsLeft("")
	left.MoreLongLeases, left.LongLeases = 2, []*raftlockv1.LongLease{
		{Agent: "n2", TtlNanos: uint64(9 * time.Hour)},
		{Lock: "freeze", Owner: "ci", TtlNanos: uint64(8 * time.Hour)},
		{Owner: "ann", Agent: "n3", TtlNanos: uint64(time.Hour)},
	}
	const want = `The longest leases:
  TTL 9h0m0s: a lease that is not in this host's copy of the locks; n2 knows of it
  TTL 8h0m0s: freeze, held by ci
  TTL 1h0m0s: any lock that ann on n3 has taken last; none is known
  and 2 more, none of them longer
`
	for _, flag := range []string{"--json=false", "--json"} {
		a.Lost(left)
		if _, out, errs := typed("admin", "--admin-socket", socket, "recover", "--yes", flag); strings.Count(out+errs, want) != 1 {
			t.Errorf("with %s, it prints:\n%s%s", flag, out, errs)
		}
	}
}

func TestInterruptedRecoveryTellsItsOutcome(t *testing.T) {
	agent, socket := startAgent(t)
	for _, c := range []struct {
		socket string
		now    *raftlockv1.RecoverResponse
		want   string
	}{
		{socket, whatIsLeft(""), "interrupted; nothing was changed"},
		{socket, whatIsLeft("n1 is already creating a new cluster"), "interrupted; the agent now says: n1 is already creating"},
		{socket, &raftlockv1.RecoverResponse{BelongsTo: "child"}, "interrupted too late"},
		{socket + ".gone", nil, "interrupted, and the outcome is unknown"},
	} {
		agent.Lost(c.now)
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		cmd := &cobra.Command{}
		cmd.SetContext(ctx)
		a := &admin{socket: c.socket, timeout: time.Minute}
		if err := a.makeCluster(cmd, &raftlockv1.RecoverRequest{Now: true}, whatIsLeft("")); err == nil || !strings.HasPrefix(err.Error(), c.want) {
			t.Errorf("got %v, want %q", err, c.want)
		}
	}
}

// trimLines removes spaces at the ends of lines.
func trimLines(text string) string {
	lines := strings.Split(text, "\n")
	for i, line := range lines {
		lines[i] = strings.TrimRight(line, " ")
	}
	return strings.Join(lines, "\n")
}
