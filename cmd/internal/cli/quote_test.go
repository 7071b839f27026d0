package cli

import (
	"os/exec"
	"strings"
	"testing"

	raftlockv1 "github.com/raftlock/raftlock/api/raftlock/v1"
	raftlock "github.com/raftlock/raftlock/sdk/go"
)

func TestVisibleNamesAreNotQuoted(t *testing.T) {
	for _, name := range []string{"", "a", "jobs/a b", "it's", `"a"`, `a\b`, "$HOME*", "größe", "漢字", "e\u0301", "❤️"} {
		if got := quoteName(name); got != name {
			t.Errorf("%q is shown as %s", name, got)
		}
	}
}

func TestAShellReadsQuotedNames(t *testing.T) {
	for _, name := range []string{
		"a ", " a", " ", "a\u00a0b", "a\u00a01", "👩\u200d💻", "a\u200b", "\ufeffa", "a\u202eb", "a\u3000", "a\u3164", "a\u2800", "a\u00ad",
		"$'a'", `it's \n $(x) `, "a\nb\x1b[2J", "\xff ",
	} {
		quoted := quoteName(name)
		if quoted == name || strings.ContainsFunc(quoted, invisible) {
			t.Errorf("%q is shown as %q", name, quoted)
		}
		shell := exec.CommandContext(t.Context(), "bash", "-c", "printf %s "+quoted)
		shell.Env = []string{"LC_ALL=C"}
		if got, err := shell.Output(); err != nil || string(got) != name {
			t.Errorf("bash reads %s as %q, want %q: %v", quoted, got, name, err)
		}
	}
}

func TestOutputsQuoteNames(t *testing.T) {
	const name, quoted = "a\u00a0b", `$'a\302\240b'`
	holder := raftlock.Holder{Owner: name, WaitsFor: name, WaitsForOwner: name}
	lock := raftlock.LockInfo{Name: name, Held: true, Owner: name, Waiters: 1, Metadata: map[string]string{name: name},
		HeldBy: []raftlock.Holder{holder}, Queue: []raftlock.Waiter{{Owner: name}}}
	other := lock // its holder waits for the first
	other.Name = "other"
	var get, getOther, ls, users, matching strings.Builder
	for _, err := range []error{
		printLock(&get, lock), printLock(&getOther, other), printLocks(&ls, []raftlock.LockInfo{lock}), printUsers(&users, []userHolds{{First: name}}),
		printMatching(&matching, []*raftlockv1.MatchingHold{{Lock: name, Owner: name}}, 1),
	} {
		if err != nil {
			t.Fatal(err)
		}
	}
	for text, want := range map[string]int{
		get.String(): 5, getOther.String(): 6, ls.String(): 2, users.String(): 1, matching.String(): 2, heldByText(other): 2, queueText(lock): 1,
		changeText(raftlock.Change{What: raftlock.Taken, Lock: name, Owner: name}): 2,
		holdText(&raftlockv1.LocalHold{Lock: name, Owner: name}):                   2,
	} {
		if got := strings.Count(text, quoted); got != want {
			t.Errorf("%d quoted names, want %d:\n%s", got, want, text)
		}
	}
}

// Not every sh knows $'...'. It may then read another name, but must run no part of it.
func TestQuotedNamesStayTextInSh(t *testing.T) {
	quoted := quoteName("a'$(echo b) # ")
	got, err := exec.CommandContext(t.Context(), "sh", "-c", "printf %s "+quoted).Output()
	if err != nil || !strings.Contains(string(got), "$(echo b)") {
		t.Errorf("sh reads %s as %q: %v", quoted, got, err)
	}
}
