package cli

import (
	"strings"
	"testing"
	"time"

	raftlock "github.com/raftlock/raftlock/sdk/go"
)

// The lines come last, so that scripts find the older ones where they were.
func TestAgeAndPID(t *testing.T) {
	type holders = []raftlock.Holder
	const age = 90500 * time.Millisecond
	for want, l := range map[string]raftlock.LockInfo{
		"age:      1m30s\npid:      7 on a\n": {HeldBy: holders{{Agent: "a", PID: 7, HeldFor: age}}},
		"age:      at least 1m30s\n":          {HeldBy: holders{{HeldAtLeast: age}}},
		"pid:      7 on a\n":                  {Stale: true, HeldBy: holders{{Agent: "a", PID: 7}}},
		"":                                    {HeldBy: holders{{Process: "gone", HeldFor: age}}},
		"age:      1m30s, token 5\npid:      7 on a, token 5\nage:      at least 1s, token 6\n": {Holders: 2, HeldBy: holders{
			{Agent: "a", PID: 7, Token: 5, Permit: new(0), HeldFor: age}, {Token: 6, Permit: new(1), HeldAtLeast: time.Second}}},
		"age:      at least 1m30s\npid:      7 on a, session 0a\npid:      8 on b, session 0b\n": {Shared: true, Holders: 2, HeldBy: holders{
			{Agent: "a", Session: "0a", PID: 7, HeldAtLeast: age}, {Agent: "b", Session: "0b", PID: 8, HeldAtLeast: age}}},
	} {
		var out strings.Builder
		if err := printLock(&out, l); err != nil {
			t.Fatal(err)
		}
		if _, got, _ := strings.Cut(out.String(), "waiters:  0\n"); got != want {
			t.Errorf("got\n%swant it to end with\n%s", &out, want)
		}
	}
}

// The agent knows only that the holder's session waits. A slow holder beside a queued call is no deadlock.
func TestHolderIsNotSaidToWaitForItsOwnLock(t *testing.T) {
	for _, c := range []struct {
		session string
		shared  bool
		want    string
	}{
		{"ab", false, "\nwaits:    another call of this process waits for this lock\n"},
		{"ab", true, ", another call of this process waits for this lock, session ab\n"},
		{"", false, "\nwaits:    another acquire of this owner waits for this lock\n"},
	} {
		var out strings.Builder
		holder := raftlock.Holder{Owner: "ann", Session: c.session, WaitsFor: "stock", WaitsForOwner: "ann"}
		err := printLock(&out, raftlock.LockInfo{Name: "stock", Held: true, TTL: time.Second, Shared: c.shared, HeldBy: []raftlock.Holder{holder}})
		if err != nil || !strings.Contains(out.String(), c.want) || strings.Contains(out.String(), "for stock") {
			t.Errorf("got %v and\n%s\nwant %q", err, &out, c.want)
		}
	}
}

func TestAHoldOfTheHoldersProcessIsNamed(t *testing.T) {
	const holder, again = "pid:7@web/aaaaaaaa-1111111111111111", "pid:7@web/aaaaaaaa-2222222222222222"
	for name, c := range map[string]struct {
		waiter       raftlock.Waiter
		shared, want bool
	}{
		"the same process":             {raftlock.Waiter{Owner: again}, false, true},
		"a writer behind its own read": {raftlock.Waiter{Owner: again}, true, true},
		"both shared":                  {raftlock.Waiter{Owner: again, Shared: true}, true, false},
		"another process with its pid": {raftlock.Waiter{Owner: "pid:7@web/bbbbbbbb-2222222222222222"}, false, false},
		"an unidentified process":      {raftlock.Waiter{Owner: "pid:7@web/2222222222222222"}, false, false},
		"another user":                 {raftlock.Waiter{Owner: again, User: "uid:5@web"}, false, false},
	} {
		l := raftlock.LockInfo{Held: true, Shared: c.shared, HeldBy: []raftlock.Holder{{Owner: holder}}}
		if got := nestedText(l, c.waiter); strings.Contains(got, "runs under the holder") != c.want {
			t.Errorf("%s: got %q", name, got)
		}
	}
}
