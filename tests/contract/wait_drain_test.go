package contract

import (
	"slices"
	"strings"
	"time"

	"github.com/raftlock/raftlock/tests/helpers/devagent"
)

// drain makes the calls on a drained host: first with new clients, and then with used ones.
func (t *waitTrial) drain() {
	agent := devagent.StartCluster(t, devagent.Config{Bin: bin, Voters: 1, Dev: true}).Hosts[0]
	t.connect(agent.Socket, agent.Socket, never)
	t.send("return")
	steadfast := t.calls.steadfast
	refused := slices.DeleteFunc(slices.Concat(t.calls.direct, t.calls.tries), func(name string) bool {
		return slices.Contains(steadfast, name)
	})
	admin := func(args ...string) {
		devagent.Output(t, agent.Command("raftlock", append([]string{"admin", "drain"}, args...)...))
	}
	for round := range 2 {
		admin()
		t.call(slices.Concat(steadfast, refused), 0) // without a limit, so only a refusal ends them
		t.awaitEach(refused, "ends", t.hasEnded)
		for _, name := range refused {
			t.nextOutcome(name)
		}
		t.expectChecks(refused, "drained unavailable")
		time.Sleep(moment)
		t.expectCount("ended", steadfast, round)

		admin("--cancel")
		t.call(refused, 0)
		t.expectOutcome(slices.Concat(steadfast, refused), "ok")
	}
}

// expectChecks compares the checks that the latest error of each call has passed.
func (t *waitTrial) expectChecks(names []string, want string) {
	t.Helper()
	for _, name := range names {
		lines := append([]string{"checks " + name}, t.printed("checks "+name)...)
		passed := strings.Fields(lines[len(lines)-1])[2:]
		slices.Sort(passed)
		if got := strings.Join(passed, " "); got != want {
			t.Errorf("%s: its error counts as %q, want %q", name, got, want)
		}
	}
}
