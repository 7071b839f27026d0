package cli

import (
	"encoding/json"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/spf13/cobra"

	raftlockv1 "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/tests/helpers/needs"
)

// The answers of an agent that is being drained: first somebody holds a lock, then the agent
// only votes, then it can be stopped.
var (
	stillHeld = &raftlockv1.DrainResponse{Holds: 1, Votes: true, Held: []*raftlockv1.LocalHold{{Lock: "report", Token: 7, Owner: "uid:1000", Pid: 42}},
		Outlook: []string{"n1 is being drained; n4 takes its place when it has caught up"}}
	stillVotes = &raftlockv1.DrainResponse{Votes: true, Outlook: stillHeld.Outlook}
	drained    = &raftlockv1.DrainResponse{Ready: true, Waits: 2}
)

func TestDrain(t *testing.T) {
	a, socket := startAgent(t)
	for _, c := range []struct {
		name         string
		args         []string
		answers      []*raftlockv1.DrainResponse
		code         int
		out, err     string
		asked, never string
	}{
		{"it can be stopped", nil, []*raftlockv1.DrainResponse{drained}, 0,
			"this agent can be stopped\n  requests that wait for a lock here: 2; they keep their place if the agent is back soon\n", "", "revoke=false", "revoke=true"},
		{"a look", []string{"--wait", "0"}, []*raftlockv1.DrainResponse{stillHeld}, 75, "this agent should not be stopped yet\n",
			"locks that are still held on this host: 1\n  report: uid:1000, process 42, token 7\nthis agent still votes:\n  n1 is being drained; n4 takes its place when it has caught up\n",
			"revoke=false", "revoke=true"},
		{"it waits", nil, []*raftlockv1.DrainResponse{stillVotes, drained}, 0, "can be stopped", "n4 takes its place", "revoke=false", "revoke=true"},
		{"it revokes", []string{"--revoke-after", "0"}, []*raftlockv1.DrainResponse{drained}, 0, "can be stopped", "", "revoke=true", "revoke=false"},
		{"it is cancelled", []string{"--cancel"}, []*raftlockv1.DrainResponse{{}}, 0, "accepts new locks again\n", "", "cancel=true", "cancel=false"},
		{"another command cancels it", []string{"--wait", "1m"}, []*raftlockv1.DrainResponse{stillHeld, {Cancelled: true}, drained}, 75, "the drain was cancelled", "", "poll", "cancel=true"},
		{"another command cancels it, in JSON", []string{"--json"}, []*raftlockv1.DrainResponse{{Cancelled: true}, drained}, 75, `"draining": false`, "", "cancel=false", "poll"},
		{"it is cancelled, and waits", []string{"--cancel", "--wait", "1s"}, nil, 64, "", "--cancel cannot be combined", "", "drain"},
		{"less than no time", []string{"--wait", "-1s"}, nil, 64, "", "negative", "", "drain"},
	} {
		t.Run(c.name, func(t *testing.T) {
			a.Drains(c.answers...)
			before := len(a.Events())
			code, out, errs := typed(append([]string{"admin", "drain", "--admin-socket", socket}, c.args...)...)
			if code != c.code || !strings.Contains(out, c.out) || !strings.Contains(errs, c.err) {
				t.Errorf("%d, %q, %q", code, out, errs)
			}
			if asked := strings.Join(a.Events()[before:], ", "); !strings.Contains(asked, c.asked) || strings.Contains(asked, c.never) {
				t.Errorf("asked: %s", asked)
			}
		})
	}
	a.Drains(stillHeld)
	code, out, _ := typed("admin", "drain", "--wait", "0", "--json", "--admin-socket", socket)
	var told struct {
		Ready, Votes bool
		Held         []struct{ Lock string }
		Outlook      []string
	}
	if err := json.Unmarshal([]byte(out), &told); err != nil || code != 75 || told.Ready || !told.Votes || told.Held[0].Lock != "report" || len(told.Outlook) != 1 {
		t.Errorf("%d, %v: %s", code, err, out)
	}
}

// An age that grows is not printed every second. The last answer has the reason why the wait has failed.
func TestDrainPrintsChanges(t *testing.T) {
	var errs strings.Builder
	cmd, d := &cobra.Command{}, &drain{}
	cmd.SetErr(&errs)
	for _, c := range []struct {
		second  time.Duration
		outlook []string
	}{
		{0, []string{"gone for 59s"}}, {1, []string{"gone for 1m0s"}}, {30, []string{"gone for 1m29s"}},
		{31, []string{"n4 is back", "n4 lags"}}, {90, []string{"n4 is back", "n4 lags"}},
		{91, []string{"n4 lags by 7"}}, {92, []string{"n4 lags by 5"}}, {93, []string{"n4 lags by 3"}},
	} {
		d.progress(cmd, &raftlockv1.DrainResponse{Outlook: c.outlook}, c.second*time.Second, c.second == 93)
	}
	if want := "  gone for 59s\n  gone for 1m29s\n  n4 is back\n  n4 lags\n  n4 lags by 7\n  n4 lags by 3\n"; errs.String() != want {
		t.Errorf("%q, want %q", errs.String(), want)
	}
}

// Whoever interrupts the command learns that the agent stays drained.
func TestDrainIsInterrupted(t *testing.T) {
	a, socket := startAgent(t)
	a.Drains(stillHeld)
	p := startWith(t, nil, "admin", "drain", "--admin-socket", socket)
	if err := a.Await(patient(t), func(events []string) bool { return slices.Contains(events, "drain cancel=false revoke=false") }); err != nil {
		t.Fatal(err)
	}
	p.stderr.await(patience)
	p.signal(syscall.SIGINT)
	p.exits(130)
	p.says("the agent stays drained")
}

// A run on a host whose agent is being drained waits until the drain is over, or as long as it
// wants to wait.
func TestRunWhileDrained(t *testing.T) {
	needs.Slow(t)
	a, socket := startAgent(t)
	a.AcceptSessions(false)
	p := start(t, socket, "run", "--wait", "300ms", "a", "--", "true")
	p.exits(75)
	p.says("it is being drained")
	p = start(t, socket, "run", "a", "--", "true")
	await(t, a, "refuse")
	a.AcceptSessions(true)
	p.exits(0)
}
