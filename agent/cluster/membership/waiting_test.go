package membership

import (
	"log/slog"
	"strings"
	"testing"
	"time"
)

// While an agent waits, it logs what it waits for: at once when that changes, and
// otherwise every 30 seconds.
func TestWaitingIsLogged(t *testing.T) {
	var log lockedLog
	story(t, shape{expect: 3, agents: 2}, func(w *world) {
		w.log = slog.New(slog.NewTextHandler(&log, nil))
		n1, n2 := w.hosts["n1"], w.hosts["n2"]
		w.start(n1)
		w.gossips()
		lines := func(want int, words string) {
			t.Helper()
			if got := log.count(words); got != want {
				t.Errorf("%d lines with %q, want %d, in\n%s", got, words, want, log.text.String())
			}
		}
		alone := `level=INFO msg="waiting for more agents, found 1 of 3 voters: n1" host=n1 component=bootstrap have=1 want=3 seen=[n1]`
		time.Sleep(time.Second)
		lines(1, alone)
		time.Sleep(28 * time.Second)
		lines(1, alone)
		time.Sleep(2 * time.Second)
		lines(2, alone)
		time.Sleep(9*time.Minute + 30*time.Second)
		lines(21, alone)
		w.start(n2)
		time.Sleep(2 * time.Second)
		lines(1, `host=n1 component=bootstrap have=2 want=3 seen="[n1 n2]"`)
		lines(21, alone)
		w.must(strings.HasPrefix(w.says("n1"), "waiting for more agents, found 2 of 3"), "status has the numbers")
		w.start(w.add("n3", 3))
		w.mustBeOne(w.settle(10 * time.Second))
		lines(1, `msg="waiting for the list of agents to settle" host=n1`)
		lines(1, `msg="waiting for another agent to start the cluster: n1" host=n2 component=bootstrap have=3 want=3 seen="[n1 n2 n3]"`)
		before := log.count("seen=")
		time.Sleep(10 * time.Minute)
		lines(before, "seen=")
	})
}

// A forgotten agent of a former cluster is in the view, and does not answer.
func TestStrayAgentThatHoldsUpAFoundingIsNamed(t *testing.T) {
	m := newMemory()
	m.view = []Member{{Name: "stray", Address: "at-stray", ServerID: "s9", ClusterID: "c9"}}
	b := mustNew(t, m.config())
	b.findCluster(t.Context(), b.readView())
	if s := b.Status(); s.ClusterID != "" || !strings.Contains(s.Doing.GetText(), "stray") {
		t.Errorf("the agent is in cluster %q, and says %q", s.ClusterID, s.Doing)
	}
}
