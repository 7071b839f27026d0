package processes

import (
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/raftlock/raftlock/tests/helpers/devagent"
	"github.com/raftlock/raftlock/tests/helpers/needs"
)

const (
	quietTTL  = 4 * time.Second
	locksEach = 10
)

// Many sessions are renewed through one agent for a while. This must add nothing to the
// log. Then some of their processes are stopped, and exactly the sessions of these
// processes must end.
func TestQuietRenewalsAndStoppedProcesses(t *testing.T) {
	needs.Long(t)
	sessions, few := number(t, "RAFTLOCK_SESSIONS", 100), 5
	if sessions >= 1000 {
		few = 50
	}
	c := usual(t)
	r := c.roles()
	at := r.others[0]
	// Some processes have one session each. Half of them are stopped later. One more
	// process has all the other sessions.
	var lone []*application
	for n := range 2 * few {
		a := at.application()
		a.must(order{Do: "crowd", TTL: quietTTL, Session: fmt.Sprintf("quiet-lone%d", n), Count: 1, Each: locksEach})
		lone = append(lone, a)
	}
	crowd := at.application()
	crowd.must(order{Do: "crowd", TTL: quietTTL, Session: "quiet-crowd", Count: sessions - len(lone), Each: locksEach, Patience: patience})
	pass(2 * time.Second) // acknowledgements may still be on their way
	// An election adds to the log too, and on a busy host there can be one at any time. But if renewals
	// did, they would do so each time.
	all, added := quiet(t, r, at, sessions)
	for again := 0; added > 0 && again < 4; again++ {
		all, added = quiet(t, r, at, sessions)
	}
	if added > 0 {
		t.Errorf("the log grew by %d entries while nothing but renewals happened", added)
	}

	stopped := clock()
	var gone []string
	for n, a := range lone[:few] {
		devagent.Suspend(t, a.proc.PID())
		for m := range locksEach {
			gone = append(gone, fmt.Sprintf("quiet-lone%d-0/%d", n, m))
		}
	}
	var left map[string]string
	until(t, 135*quietTTL/100+slack, "the stopped processes' sessions end", func() error {
		now, _, err := at.list("quiet-")
		left = map[string]string{}
		for name, l := range now {
			left[name] = l.Session
		}
		if err == nil && len(left) > len(all)-len(gone) {
			err = fmt.Errorf("%d locks are left of %d; %d belong to stopped processes", len(left), len(all), len(gone))
		}
		return err
	})
	figure(t, "%d stopped processes' sessions of TTL %s had all ended after %s", few, quietTTL, (clock() - stopped).Round(10*time.Millisecond))
	pass(2 * time.Second) // if other sessions were to end wrongly too, they would do so by now
	now, _, err := at.list("quiet-")
	must(t, err)
	for _, name := range gone {
		delete(all, name)
	}
	for _, name := range slices.Sorted(maps.Keys(all)) {
		if now[name].Session != all[name] {
			t.Errorf("%s was of session %s, and is of %q: its process was not stopped", name, all[name], now[name].Session)
		}
		delete(now, name)
	}
	for name := range now {
		t.Errorf("%s is still held by a stopped process", name)
	}
	if alive := crowd.must(order{Do: "alive"}).Alive; alive != (sessions-len(lone))*locksEach {
		t.Errorf("the crowd has %d valid handles of %d", alive, (sessions-len(lone))*locksEach)
	}
	for n, a := range lone[few:] {
		if alive := a.must(order{Do: "alive"}).Alive; alive != locksEach {
			t.Errorf("process %d, never stopped, has %d valid handles of %d", few+n, alive, locksEach)
		}
	}
}

// quiet waits for a while in which all sessions are renewed. It returns the session of each lock, and
// how many entries were added to the log.
func quiet(t *testing.T, r roles, at *agent, sessions int) (all map[string]string, added uint64) {
	t.Helper()
	before, from, err := at.list("quiet-")
	must(t, err)
	if len(before) != sessions*locksEach {
		t.Fatalf("%d locks are held, not %d", len(before), sessions*locksEach)
	}
	began, agentUsed, leaderUsed := clock(), at.cpu(t), r.leader.cpu(t)
	pass(span(t, "RAFTLOCK_QUIET", quietTTL+2*time.Second))
	took, agentUsed, leaderUsed := clock()-began, at.cpu(t)-agentUsed, r.leader.cpu(t)-leaderUsed
	after, to, err := at.list("quiet-")
	must(t, err)
	all = map[string]string{}
	for name, l := range before {
		all[name] = l.Session
		if now := after[name]; now.Token != l.Token {
			t.Errorf("%s: token %d became %d", name, l.Token, now.Token)
		}
	}
	percent := func(d time.Duration) float64 { return 100 * d.Seconds() / took.Seconds() }
	figure(t, "%d sessions with %d locks each renewed for %s: %d log entries; CPU of their agent %.1f%%, of the leader %.1f%% of a core",
		sessions, locksEach, took.Round(time.Millisecond), to-from, percent(agentUsed), percent(leaderUsed))
	return all, to - from
}
