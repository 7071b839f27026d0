package cli

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"
	"google.golang.org/protobuf/proto"

	raftlockv1 "github.com/raftlock/raftlock/api/raftlock/v1"
	raftlock "github.com/raftlock/raftlock/sdk/go"
	"github.com/raftlock/raftlock/tests/helpers/needs"
)

func TestRunInEveryWay(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		flags string
		terms string // "": those of an ordinary lock
		out   string
	}{
		{"", "", "none"},
		{"--shared", "terms a SHARED 0 0s", "none"},
		{"--shared --try", "terms a SHARED 0 0s", "none"},
		{"--permits 3", "terms a PERMIT 3 0s", "0"},
		{"--hold-at-least 5m", "terms a EXCLUSIVE 0 5m0s", "none"},
		{"--permits 3 --hold-at-least 5m", "terms a PERMIT 3 5m0s", "0"},
		{"--hold-at-most 1h", "", "none"},
	} {
		t.Run(c.flags, func(t *testing.T) {
			t.Parallel()
			a, socket := startAgent(t)
			// The command must not see the permit of a command around it.
			p := startWith(t, []string{"RAFTLOCK_PERMIT=9"}, append(append([]string{"--socket", socket, "run"}, strings.Fields(c.flags)...),
				"a", "--", "sh", "-c", "echo ${RAFTLOCK_PERMIT-none}")...)
			p.printsLine(c.out)
			p.exits(0)
			terms := slices.DeleteFunc(a.Events(), func(e string) bool { return !strings.HasPrefix(e, "terms") })
			if strings.Join(terms, "; ") != c.terms {
				t.Errorf("asked for %q, want %q", terms, c.terms)
			}
		})
	}
}

// A job that is to run on one of many hosts must not wait, or it would run again afterwards.
func TestRunForALeastTimeDoesNotWait(t *testing.T) {
	t.Parallel()
	a, socket := startAgent(t)
	a.OtherTakes("a")
	p := start(t, socket, "run", "--hold-at-least", "5m", "a", "--", "echo", "started")
	p.printsOnly("")
	p.exits(75)
	p.says("lock is held")
	p = start(t, socket, "run", "--hold-at-least", "5m", "--wait", "1m", "a", "--", "true")
	await(t, a, "wait a")
	a.OtherLeaves("a")
	p.exits(0)
}

// If the command was not executed, another host has to do the work. But a command that has
// worked can end with the same status.
func TestRunForALeastTimeWithoutWork(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name    string
		command []string
		want    int
		discard bool
	}{
		{"not found", []string{"no-such-command"}, 127, true},
		{"a folder", []string{"/"}, 126, true},
		{"the command's own", []string{"sh", "-c", "exit 127"}, 127, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			a, socket := startAgent(t)
			p := start(t, socket, append([]string{"run", "--hold-at-least", "5m", "a", "--"}, c.command...)...)
			p.exits(c.want)
			// Only a discarded grant is cancelled. The agent has to answer that before the
			// session ends, or the lock would be kept.
			want := []string{"release a 1", "end"}
			if c.discard {
				want = []string{"release a 1", "cancel", "end"}
			}
			// The SDK's Close repeats a cancel that is not answered yet.
			if got := slices.Compact(a.Events()); !slices.Equal(got[max(0, len(got)-len(want)):], want) || slices.Contains(got, "cancel") != c.discard {
				t.Errorf("got %q, want %q at the end", got, want)
			}
		})
	}
}

func TestRunForTooLong(t *testing.T) {
	t.Parallel()
	a, socket := startAgent(t)
	p := start(t, socket, "run", "--hold-at-most", "500ms", "a", "--", "sh", "-c",
		`trap 'echo stopping; exit 0' TERM; echo ready; while :; do sleep 0.01; done`)
	if got := []string{p.line(), p.line()}; !slices.Equal(got, []string{"ready", "stopping"}) {
		t.Errorf("got %q", got)
	}
	p.exits(76)
	p.says("raftlock: the command was stopped after 500ms (--hold-at-most); check for unfinished work\n")
	if errs := p.stderr.String(); strings.Count(errs, "raftlock: ") != 1 {
		t.Errorf("it says more than once that the time is over: %q", errs)
	}
	wantGivenBack(t, a.Events())
}

func TestAcquireInEveryWay(t *testing.T) {
	a, socket := startAgent(t)
	for _, c := range []struct{ name, flags, terms, json string }{
		{"a", "--shared", "terms a SHARED 0 0s", `"shared": true`},
		{"b", "--permits 3", "terms b PERMIT 3 0s", `"permit": 0`},
		{"c", "--hold-at-least 5m", "terms c EXCLUSIVE 0 5m0s", `"token": 3`},
	} {
		code, out, errs := typed(append([]string{"acquire", c.name, "--owner", "me", "--json", "--socket", socket}, strings.Fields(c.flags)...)...)
		if code != 0 || !strings.Contains(out, c.json) || !slices.Contains(a.Events(), c.terms) {
			t.Errorf("%s: %d, %s, %s; %q", c.flags, code, out, errs, a.Events())
		}
	}
}

// What is wrong is refused before the agent is asked.
func TestWrongTerms(t *testing.T) {
	a, socket := startAgent(t)
	for _, c := range []struct {
		flags string
		run   bool // run alone has these flags
		says  string
	}{
		{"--shared --permits 3", false, "--permits cannot be combined with --shared"},
		{"--shared --hold-at-least 5m", false, "--hold-at-least cannot be combined with --shared"},
		{"--permits 0", false, "--permits must be at least 1, got 0"},
		{"--permits -1", false, "must be between 1 and 4096, got"},
		{"--permits 4097", false, "must be between 1 and 4096, got"},
		{"--permits many", false, "many"},
		{"--hold-at-least 8785h", false, "must be between 0 and 8784h0m0s, got"},
		{"--hold-at-least 500us", false, "--hold-at-least must be 0 or at least 1ms, got 500µs"},
		{"--hold-at-least -1s", false, "must be between 0 and 8784h0m0s, got"},
		{"--hold-at-least 5x", false, "such as 500ms, 5s or 1m30s"},
		{"--hold-at-most -1s", true, "--hold-at-most must not be negative, got -1s"},
	} {
		verbs := [][]string{{"run", "a"}, {"acquire", "a", "--owner", "me"}, {"hold", "a", "--pid", "1"}}
		if c.run {
			verbs = verbs[:1]
		}
		for _, verb := range verbs {
			args := slices.Concat(verb[:1], strings.Fields(c.flags), []string{"--socket", socket}, verb[1:])
			if verb[0] == "run" {
				args = append(args, "--", "true")
			}
			if code, out, errs := typed(args...); code != 64 || out != "" || !strings.Contains(errs, c.says) {
				t.Errorf("%q: %d, %q, %q", args, code, out, errs)
			}
		}
	}
	if events := a.Events(); len(events) > 0 {
		t.Errorf("the agent was asked: %q", events)
	}
}

func TestPeopleAreShown(t *testing.T) {
	a, socket := startAgent(t)
	who := func(name string, token uint64) *raftlockv1.Holder {
		return &raftlockv1.Holder{Owner: name, Agent: "n1", Token: token}
	}
	runs, hangs, away := raftlockv1.Process_PROCESS_RUNNING, raftlockv1.Process_PROCESS_SILENT, raftlockv1.Process_PROCESS_UNREACHABLE
	a.SetLock(&raftlockv1.LockInfo{Name: "shared", Held: true, Holder: who("ann", 7), Mode: raftlockv1.Mode_MODE_SHARED, Holders: 2, Waiters: 2, TtlNanos: 3e10,
		HeldBy: []*raftlockv1.Holder{who("ann", 7), {Owner: "bob", Session: []byte{0xab}, Token: 7, WaitsFor: "other\x1b", Process: away, LeaseLeftNanos: proto.Uint64(7e9)}},
		Queue:  []*raftlockv1.Waiter{{Owner: "cid", Agent: "n2", Priority: 5}, {Owner: "dan"}}})
	a.SetLock(&raftlockv1.LockInfo{Name: "gpu", Held: true, Holder: who("ann", 8), Mode: raftlockv1.Mode_MODE_PERMIT, TtlNanos: 3e10,
		HeldBy: []*raftlockv1.Holder{{Owner: "ann", Agent: "n1", Token: 8, Process: runs}}})
	a.SetLock(&raftlockv1.LockInfo{Name: "nightly", Held: true, Holder: who("ann", 9), KeptNanos: uint64(4 * time.Minute), TtlNanos: 3e10,
		HeldBy: []*raftlockv1.Holder{{Owner: "ann", Token: 9, Process: raftlockv1.Process_PROCESS_GONE}}})
	a.SetLock(&raftlockv1.LockInfo{Name: "deploy", Held: true, Holder: who("ann", 9), TtlNanos: 3e10, Waiters: 1,
		HeldBy: []*raftlockv1.Holder{{Owner: "ann", Agent: "n1", Token: 9, Process: hangs, LeaseLeftNanos: proto.Uint64(7e9), WaitsFor: "db", WaitsForOwner: "bob"}},
		Queue:  []*raftlockv1.Waiter{{Owner: "cid", ExpectedWaitNanos: 4e10}}})
	for _, c := range []struct{ name, want string }{
		{"shared", "lock:     shared\nstate:    shared by 2\ntoken:    7\nttl:      30s\n" +
			"holder:   ann on n1, token 7\nholder:   bob, token 7, on a host that does not respond; its lease ends in 7s, its process waits for $'other\\033', session ab\n" +
			"waiters:  2\n       1: cid on n2, priority 5\n       2: dan\n" +
			"queue:    \"cid\" is first in the queue and cannot share the lock with its holders; later callers wait behind it, unless their --priority is above 5\nmode:     shared\n"},
		{"gpu", "lock:     gpu\nstate:    permits taken: 1\ntoken:    8\nttl:      30s\nholder:   ann on n1, token 8, permit 0, running\nwaiters:  0\nmode:     permit\n"},
		{"nightly", "lock:     nightly\nstate:    used by nobody, but kept for 4m0s more (--hold-at-least), after ann on n1\ntoken:    9\nttl:      30s\nwaiters:  0\nmode:     exclusive\n"},
		{"deploy", "lock:     deploy\nstate:    held by ann on n1\ntoken:    9\nttl:      30s\n" +
			"process:  does not respond; its lease ends in 7s\nwaits:    for db, held by bob (this or another call of its process)\nwaiters:  1\n       1: cid, expected wait 40s\nmode:     exclusive\n"},
	} {
		if code, out, errs := typed("get", c.name, "--socket", socket); code != 0 || out != c.want {
			t.Errorf("%d, %s\n%q, want\n%q", code, errs, out, c.want)
		}
	}
	_, out, _ := typed("get", "shared", "--json", "--socket", socket)
	var info raftlock.LockInfo
	if err := json.Unmarshal([]byte(out), &info); err != nil || len(info.HeldBy) != 2 || len(info.Queue) != 2 || info.Queue[0].Owner != "cid" || !info.Shared {
		t.Errorf("%v: %s", err, out)
	}
	code, out, errs := typed("ls", "--expiring", "10", "--socket", socket)
	for _, want := range []string{"30s  permits taken: 1  ", "30s  kept  ", "30s  shared by 2  "} {
		if code != 0 || !strings.Contains(out, want) {
			t.Errorf("%d, %s; no %q in\n%s", code, errs, want, out)
		}
	}
	if !slices.Contains(a.Events(), "list expiring in 10s") {
		t.Errorf("%q", a.Events())
	}
	_, long, _ := typed("ls", "--long", "--held", "--metadata", "job=x", "--after", "gpt", "--limit", "2", "--socket", socket)
	_, gpu, _ := typed("get", "gpu", "--socket", socket)
	_, nightly, _ := typed("get", "nightly", "--socket", socket)
	if long != gpu+"\n"+nightly || !slices.Contains(a.Events(), "list held true, people true, metadata map[job:x]") {
		t.Errorf("ls --long: %s\n%q", long, a.Events())
	}
	if code, _, errs := typed("ls", "--limit", "0", "--socket", socket); code != 64 || !strings.Contains(errs, "--limit must be at least 1, got 0") {
		t.Errorf("%d, %q", code, errs)
	}
	if code, _, errs := typed("ls", "--expiring", "-1s", "--socket", socket); code != 64 || !strings.Contains(errs, "--expiring must not be negative, got -1s") {
		t.Errorf("%d, %q", code, errs)
	}
}

func watched() []*raftlockv1.WatchResponse {
	one := func(what raftlockv1.Change_What, number uint64, change func(*raftlockv1.Change)) *raftlockv1.Change {
		c := &raftlockv1.Change{What: what, Lock: "a", Holder: &raftlockv1.Holder{Owner: "ann", Agent: "n1", Token: 7},
			Position: &raftlockv1.Position{Index: 42, Number: number}}
		if change != nil {
			change(c)
		}
		return c
	}
	return []*raftlockv1.WatchResponse{
		{Changes: []*raftlockv1.Change{one(raftlockv1.Change_WHAT_TAKEN, 0, func(c *raftlockv1.Change) { c.Position = nil })}},
		{Position: &raftlockv1.Position{Index: 42}},
		{Changes: []*raftlockv1.Change{
			one(raftlockv1.Change_WHAT_ASKED, 1, nil),
			one(raftlockv1.Change_WHAT_FREED, 2, func(c *raftlockv1.Change) { c.Reason = raftlockv1.Reason_REASON_RELEASED }),
			one(raftlockv1.Change_WHAT_TAKEN, 3, func(c *raftlockv1.Change) {
				c.Mode, c.Holder = raftlockv1.Mode_MODE_PERMIT, proto.CloneOf(c.Holder)
				c.Holder.Permit = 2
			}),
			one(raftlockv1.Change_WHAT_TAKEN, 4, func(c *raftlockv1.Change) { c.Mode = raftlockv1.Mode_MODE_SHARED }),
		}},
		{Missed: true},
	}
}

func TestWatch(t *testing.T) {
	t.Parallel()
	a, socket := startAgent(t)
	a.SetChanges(watched()...)
	p := start(t, socket, "watch", "a/", "--pattern", "*x", "--after", "41-7")
	for _, want := range []string{
		"a: held by ann on n1, token 7",
		"a: ann on n1 was asked to give it up",
		"a: no longer held by ann on n1, token 7 (RELEASED)",
		"a: held by ann on n1, token 7, permit 2",
		"a: held by ann on n1, token 7, shared",
		"some changes were missed; what is held now:",
	} {
		p.printsLine(want)
	}
	p.signal(syscall.SIGINT)
	p.exits(130)
	if !slices.Contains(a.Events(), `watch "a/" "*x" 41-7`) || p.stderr.String() != "" {
		t.Errorf("%q, %s", a.Events(), p.stderr.String())
	}
}

func TestWatchAsJSON(t *testing.T) {
	t.Parallel()
	a, socket := startAgent(t)
	a.SetChanges(watched()...)
	p := start(t, socket, "watch", "--json")
	for _, want := range []string{
		`{"what":"taken","lock":"a","owner":"ann","agent":"n1","token":7}`,
		`{"what":"current","position":"42-0"}`,
		`{"what":"asked","lock":"a","owner":"ann","agent":"n1","token":7,"position":"42-1"}`,
		`{"what":"freed","lock":"a","owner":"ann","agent":"n1","token":7,"reason":"RELEASED","position":"42-2"}`,
		`{"what":"taken","lock":"a","owner":"ann","agent":"n1","token":7,"position":"42-3","permit":2}`,
		`{"what":"taken","lock":"a","owner":"ann","agent":"n1","token":7,"shared":true,"position":"42-4"}`,
		`{"what":"missed"}`,
	} {
		p.printsLine(want)
	}
	p.signal(syscall.SIGTERM)
	p.exits(143)
}

func TestWatchFails(t *testing.T) {
	needs.Slow(t)
	a, socket := startAgent(t)
	for _, c := range []struct {
		args []string
		want int
		says string
	}{
		{[]string{"--after", "x"}, 64, `"x" is not a position`},
		{[]string{"--timeout", "0"}, 64, "must be positive, got"},
		{[]string{"a", "b"}, 64, "at most 1 arg"},
		{[]string{"--timeout", "100ms", "--socket", socket + "x"}, 69, "no agent for 100ms"},
	} {
		if code, out, errs := typed(append([]string{"watch", "--socket", socket}, c.args...)...); code != c.want || out != "" || !strings.Contains(errs, c.says) {
			t.Errorf("%q: %d, %q, %q", c.args, code, out, errs)
		}
	}
	for reason, want := range map[raftlockv1.Reason]int{raftlockv1.Reason_REASON_UNSUPPORTED: 75, raftlockv1.Reason_REASON_DENIED: 77} {
		a.Refuse(reason)
		if code, _, errs := typed("watch", "--socket", socket); code != want || !strings.Contains(errs, "as the test wants") {
			t.Errorf("%v: %d, %q", reason, code, errs)
		}
	}
	// The agent answers nothing, not even what is held.
	a.Refuse(raftlockv1.Reason_REASON_UNSPECIFIED)
	if code, _, errs := typed("watch", "--timeout", "100ms", "--socket", socket); code == 0 || errs == "" {
		t.Errorf("%d, %q", code, errs)
	}
	for reason, says := range map[raftlockv1.Reason]string{raftlockv1.Reason_REASON_NO_LEADER: "no leader", raftlockv1.Reason_REASON_NO_QUORUM: "no quorum"} {
		a.LoseReach(reason)
		if code, _, errs := typed("watch", "--timeout", "1s", "--socket", socket); code != 75 || !strings.Contains(errs, says) {
			t.Errorf("%v: %d, %q", reason, code, errs)
		}
	}
}

func TestAsk(t *testing.T) {
	a, socket := startAgent(t)
	a.OtherTakes("a")
	const s, none, gone = "s", "", "gone"
	for name, sessions := range map[string][]string{"a": {none}, "one": {s}, "many": {s, s, s}, "mixed": {none, s, none, gone}} {
		l := &raftlockv1.LockInfo{Name: name, Held: true, Holders: uint64(len(sessions))}
		for _, session := range sessions {
			h := &raftlockv1.Holder{Owner: "ann", Session: []byte(session)}
			if session == gone {
				h.Session, h.Process = nil, raftlockv1.Process_PROCESS_GONE
			}
			l.HeldBy = append(l.HeldBy, h)
		}
		l.Holder = l.HeldBy[0]
		a.SetLock(l)
		a.OtherTakes(name)
	}
	for _, c := range []struct {
		args           []string
		want           int
		out, says, did string
	}{
		{[]string{"a", "--why", "a hotfix"}, 0, "a: the holder cannot be asked: no program listens for it (it was taken with raftlock acquire, raftlock hold or JSON); " +
			"raftlock get shows the holder\n", "", "ask a a hotfix"},
		{[]string{"one"}, 0, "one: the holder was asked\n", "", "ask one "},
		{[]string{"many"}, 0, "many: 3 holders were asked\n", "", "ask many "},
		{[]string{"mixed"}, 0, "mixed: 1 holders were asked; for 2 more, no program", "", "ask mixed "},
		{[]string{"a", "--json"}, 0, "{\n  \"held\": true\n}\n", "", "ask a "},
		{[]string{"free"}, 76, "", `nobody holds "free"`, ""},
		{[]string{"free", "--json"}, 76, "{\n  \"held\": false\n}\n", "", ""},
		{nil, 64, "", "one lock name", ""},
		{[]string{"a", "b"}, 64, "", "one lock name", ""},
	} {
		code, out, errs := typed(append([]string{"ask", "--socket", socket}, c.args...)...)
		if code != c.want || !strings.HasPrefix(out, c.out) || !strings.Contains(errs, c.says) || c.did != "" && !slices.Contains(a.Events(), c.did) {
			t.Errorf("%q: %d, %q, %q; %q", c.args, code, out, errs, a.Events())
		}
	}
}

// With --within, the command waits until the holders have given the lock up.
func TestAskWithin(t *testing.T) {
	needs.Slow(t)
	a, socket := startAgent(t)
	a.OtherTakes("a")
	change := func(what raftlockv1.Change_What, index uint64) *raftlockv1.WatchResponse {
		return &raftlockv1.WatchResponse{Changes: []*raftlockv1.Change{{
			What: what, Lock: "a", Holder: &raftlockv1.Holder{Owner: "ann", Token: 7}, Position: &raftlockv1.Position{Index: index, Number: 1},
		}}}
	}
	current := &raftlockv1.WatchResponse{Position: &raftlockv1.Position{Index: 9}}
	held := []*raftlockv1.WatchResponse{change(raftlockv1.Change_WHAT_TAKEN, 8), current}
	for _, c := range []struct {
		changes   []*raftlockv1.WatchResponse
		flags     string
		want      int
		out, says string
	}{
		{append(held, change(raftlockv1.Change_WHAT_FREED, 10)), "--within 1m", 0, "a: nobody who was asked holds it any more\n", ""},
		{append(held, change(raftlockv1.Change_WHAT_FREED, 10)), "--within 1m --json", 0, "{\n  \"released\": true\n}\n", ""},
		{held, "--within 2s", 75, "", `"a" is still held after 2s; raftlock admin force-release`},
		{held, "--within 2s --json", 75, "{\n  \"released\": false\n}\n", ""},
		{nil, "--within 0s", 64, "", "must be positive"},
	} {
		a.SetChanges(c.changes...)
		code, out, errs := typed(append([]string{"ask", "a", "--why", "a hotfix", "--socket", socket}, strings.Fields(c.flags)...)...)
		if code != c.want || out != c.out || !strings.Contains(errs, c.says) {
			t.Errorf("%s: %d, %q, %q", c.flags, code, out, errs)
		}
	}
	if !slices.Contains(a.Events(), "ask a a hotfix (within 1m0s)") {
		t.Errorf("%q", a.Events())
	}
}

// The exit status for a free lock depends on --within, and the help says so.
func TestAskWithinForAFreeLock(t *testing.T) {
	a, socket := startAgent(t)
	a.SetChanges(&raftlockv1.WatchResponse{Position: &raftlockv1.Position{Index: 9}})
	if code, out, errs := typed("ask", "free", "--within", "1m", "--socket", socket); code != 0 {
		t.Errorf("%d, %q, %q", code, out, errs)
	}
	if _, help, _ := typed("ask", "--help"); !strings.Contains(help, "not held; with --within, that is a success") {
		t.Errorf("the help does not say so:\n%s", help)
	}
}

// If several hold a lock, the administrator hears how many would lose it.
func TestForceReleaseOfSeveral(t *testing.T) {
	a, socket := startAgent(t)
	a.OtherTakes("readers")
	a.SetLock(&raftlockv1.LockInfo{Name: "readers", Held: true, Holders: 50})
	a.SetLock(&raftlockv1.LockInfo{Name: "kept", Held: true, KeptNanos: 1})
	if _, out, errs := typed("admin", "force-release", "kept", "--admin-socket", socket); out != "kept: free now; nobody was using it\n" {
		t.Errorf("%q, %q", out, errs)
	}
	session := strings.Repeat("ab", 16)
	for _, c := range []struct {
		flags string
		want  int
		says  string
		did   string
	}{
		{"", 64, "nothing was done: 50 holders have \"readers\"; select one with --session or --token", ""},
		{"--session ab", 64, "--session must be 32 hexadecimal digits", ""},
		{"--session xyz", 64, "--session must be 32 hexadecimal digits", ""},
		{"--session " + session + " --why stuck", 0, "", "force readers " + session + " stuck"},
		{"--yes", 0, "", "revoke readers"},
	} {
		before := len(a.Events())
		code, _, errs := typed(append([]string{"admin", "force-release", "readers", "--admin-socket", socket}, strings.Fields(c.flags)...)...)
		did := a.Events()[before:]
		if code != c.want || !strings.Contains(errs, c.says) || c.did != "" && !slices.Contains(did, c.did) || c.did == "" && len(did) > 0 {
			t.Errorf("%q: %d, %q; %q", c.flags, code, errs, did)
		}
	}
}

// A run inside another one waits only if the lock can become free before the outer run ends.
func TestRunInsideARunOfTheSameLock(t *testing.T) {
	t.Parallel()
	const shared, permit = raftlockv1.Mode_MODE_SHARED, raftlockv1.Mode_MODE_PERMIT
	login, err := unix.Getsid(0)
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		name    string
		mode    raftlockv1.Mode
		holders []uint64 // their tokens, in the order of their permits; the outer run has 7
		flags   string
		taken   bool // somebody who waits is in front of this run
		want    int
	}{
		{"an exclusive lock", 0, []uint64{7}, "", false, 64},
		{"an exclusive lock, to be shared", 0, []uint64{7}, "--shared", false, 64},
		{"of somebody else", 0, []uint64{8}, "", false, 0},
		{"a shared lock", shared, []uint64{7, 7}, "", false, 64},
		{"a shared lock, shared", shared, []uint64{7, 7}, "--shared", false, 0},
		{"a shared lock, shared, behind a writer", shared, []uint64{7, 7}, "--shared", true, 64},
		{"the second permit, alone", permit, []uint64{6, 7}, "", false, 64},
		{"a permit, while one is free", permit, []uint64{7}, "--permits 3", false, 0},
		{"a permit, while others have the rest", permit, []uint64{7, 8, 9}, "--permits 3", false, 0},
		{"the only permit", permit, []uint64{7}, "--permits 1", false, 64},
		{"the second permit, of one", permit, []uint64{6, 7}, "--permits 1", false, 0},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			a, socket := startAgent(t)
			l := &raftlockv1.LockInfo{Name: "a", Held: true, Mode: c.mode, Holders: uint64(len(c.holders))}
			for i, token := range c.holders {
				l.HeldBy = append(l.HeldBy, &raftlockv1.Holder{Owner: "ann", Token: token, Permit: uint32(i)})
			}
			l.Holder = l.HeldBy[0]
			a.SetLock(l)
			if c.taken {
				a.OtherTakes("a")
			}
			p := startWith(t, []string{fmt.Sprintf("RAFTLOCK_RUNS=%d/7", login)}, append(append([]string{"--socket", socket, "run"}, strings.Fields(c.flags)...), "a", "--", "true")...)
			p.exits(c.want)
			if c.want != 0 {
				p.says("it would wait for ever")
			}
		})
	}
}

// A run inside another one waits for a second permit. It gives up if somebody in front of it wants the whole
// lock, because that one waits for the outer run.
func TestRunForAPermitInsideARunGivesUp(t *testing.T) {
	t.Parallel()
	login, err := unix.Getsid(0)
	if err != nil {
		t.Fatal(err)
	}
	for name, later := range map[string]bool{"the other one waits already": false, "it comes later": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			a, socket := startAgent(t)
			a.OtherTakes("a")
			holders := []*raftlockv1.Holder{{Owner: "ann", Token: 7}, {Owner: "ben", Token: 8, Permit: 1}}
			lock := &raftlockv1.LockInfo{Name: "a", Held: true, Mode: raftlockv1.Mode_MODE_PERMIT, Holders: 2, HeldBy: holders, Holder: holders[0]}
			behind := proto.CloneOf(lock)
			behind.Queue = []*raftlockv1.Waiter{{Owner: "eve"}}
			if !later {
				lock = behind
			}
			a.SetLock(lock)
			p := startWith(t, []string{fmt.Sprintf("RAFTLOCK_RUNS=%d/7", login)}, "--socket", socket, "run", "--permits", "3", "a", "--", "true")
			if later {
				await(t, a, "wait a")
				a.SetLock(behind)
			}
			p.exits(64)
			p.says("somebody waits until all permits are free")
			p.says("leave out the inner raftlock run")
		})
	}
}

// The people at a job hear that somebody wants its lock.
func TestRunIsAsked(t *testing.T) {
	t.Parallel()
	a, socket := startAgent(t)
	p := start(t, socket, "run", "a", "--", "sh", "-c", "echo ready; exec sleep 60")
	p.line()
	if code, _, errs := typed("ask", "a", "--why", "a hotfix", "--socket", socket); code != 0 {
		t.Errorf("%d, %s", code, errs)
	}
	p.stderr.await(patience)
	p.signal(syscall.SIGTERM)
	p.exits(143)
	p.says(`"a": "uid:7@web-1" asks for the lock ("a hotfix"); the command goes on`)
	if !slices.Contains(a.Events(), "ask a a hotfix") {
		t.Errorf("%q", a.Events())
	}
}

// A job that is done already is not shown as the holder of its lock.
func TestKeptLockIsNotHeld(t *testing.T) {
	t.Parallel()
	a, socket := startAgent(t)
	a.OtherTakes("a")
	ann := &raftlockv1.Holder{Owner: "ann", Token: 7, Process: raftlockv1.Process_PROCESS_GONE}
	a.SetLock(&raftlockv1.LockInfo{Name: "a", Held: true, Holder: ann, HeldBy: []*raftlockv1.Holder{ann}, KeptNanos: uint64(290 * time.Second)})
	p := start(t, socket, "run", "--try", "a", "--", "true")
	p.exits(75)
	p.says("the lock is used by nobody, but kept for 4m50s more (--hold-at-least); the command was not started")
	a.SetLock(&raftlockv1.LockInfo{Name: "a", Held: true, Holder: ann, HeldBy: []*raftlockv1.Holder{ann}}) // as a stale read shows it
	p = start(t, socket, "run", "--wait", "1s", "a", "--", "true")
	p.exits(75)
	p.says("still waiting after 1s: the lock is used by nobody, but kept for its minimum time")
}

// Somebody who watches locks that are all free sees that the command works.
func TestWatchOfFreeLocks(t *testing.T) {
	t.Parallel()
	a, socket := startAgent(t)
	a.SetChanges(&raftlockv1.WatchResponse{Position: &raftlockv1.Position{Index: 42}})
	p := start(t, socket, "watch")
	p.stderr.await(patience)
	p.signal(syscall.SIGINT)
	p.exits(130)
	p.says("nothing is held; waiting for changes (Ctrl-C stops)")
}

// A new user often forgets to set the socket of the agent that make run has started.
func TestNoAgentButOneOfMakeRun(t *testing.T) {
	t.Parallel()
	state := t.TempDir()
	dev := filepath.Join(state, "raftlock-dev", "raftlock.sock")
	admin := filepath.Join(state, "raftlock-dev", "admin.sock")
	if err := errors.Join(os.Mkdir(filepath.Dir(dev), 0o700), os.WriteFile(dev, nil, 0o600), os.WriteFile(admin, nil, 0o600)); err != nil {
		t.Fatal(err)
	}
	for _, args := range [][]string{{"get", "a", "--timeout", "10ms"}, {"run", "--try", "a", "--", "true"}} {
		p := startWith(t, []string{"XDG_STATE_HOME=" + state}, append([]string{"--socket", filepath.Join(state, "none")}, args...)...)
		p.exits(69)
		p.says("You have started one with make run: export RAFTLOCK_SOCKET=" + dev)
	}
	p := startWith(t, []string{"XDG_STATE_HOME=" + state}, "admin", "force-release", "a", "--admin-socket", filepath.Join(state, "none"))
	p.exits(69)
	p.says("You have started one with make run: export RAFTLOCK_ADMIN_SOCKET=" + admin)
	// The socket of an installed agent is there, but this user may not open it.
	p = startWith(t, []string{"XDG_STATE_HOME=" + state}, "admin", "force-release", "a", "--admin-socket", dev)
	p.exits(69)
	p.says("are you root (sudo)?")
}

// The watch may be in a queue with a thousand others.
func TestWatchWaitsWhileThereIsALeader(t *testing.T) {
	needs.Slow(t)
	t.Parallel()
	a, socket := startAgent(t)
	p := start(t, socket, "watch")
	awaitTimes(t, a, `watch "" "" 0-0`, 1)
	time.Sleep(6 * time.Second) // beyond the default timeout
	p.signal(syscall.SIGINT)
	p.exits(130)
}
