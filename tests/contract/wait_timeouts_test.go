package contract

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"time"

	"github.com/raftlock/raftlock/tests/helpers/devagent"
)

// timeOut lets the calls time out behind a holder, then with an agent that dies meanwhile, and then without one.
func (t *waitTrial) timeOut() {
	agent := devagent.StartCluster(t, devagent.Config{Bin: bin, Voters: 1, Dev: true}).Hosts[0]
	t.connect(agent.Socket, agent.Socket, never)
	all := t.calls.direct
	t.queue(all) // opens the sessions, which can take long on a busy host
	t.release()
	t.awaitEach(all, "ends", t.hasEnded)
	for _, name := range all {
		if got := t.nextOutcome(name); got != "ok" {
			t.Fatalf("%s: %q without a limit", name, got)
		}
	}

	t.hold(all)
	t.call(all, short)
	t.expectTimeouts("queued")
	t.expectHolderNamed()

	t.awaitWaiters(all, 0)
	t.call(all, short)
	t.awaitWaiters(all, 1)
	time.Sleep(moment) // for the agent's answers
	agent.Kill()
	t.expectTimeouts("queued")
	t.expectHolderNamed()

	t.call(all, time.Second)
	t.expectTimeouts("unanswered")
}

// lastTimeout returns what the waiter has said about a call's latest timeout.
func (t *waitTrial) lastTimeout(name string) (kind, message string) {
	t.Helper()
	lines := t.printed("timeout " + name)
	if len(lines) == 0 {
		t.Fatalf("%s has not timed out", name)
	}
	kind, message, _ = strings.Cut(strings.TrimPrefix(lines[len(lines)-1], "timeout "+name+" "), " ")
	return kind, message
}

func (t *waitTrial) expectTimeouts(want string) {
	t.Helper()
	t.awaitEach(t.calls.direct, "ends", t.hasEnded)
	for _, name := range t.calls.direct {
		got := t.nextOutcome(name)
		if got == "timeout" {
			got, _ = t.lastTimeout(name)
		}
		t.expectCell(name, got, want)
	}
	t.expectChecks(t.calls.direct, map[string]string{"queued": "busy", "unanswered": "unavailable"}[want])
}

// expectHolderNamed checks the messages. Python's asyncio client is exempt: on a busy host it names nobody.
func (t *waitTrial) expectHolderNamed() {
	t.Helper()
	for _, lock := range t.held {
		if strings.HasPrefix(lock.Name(), "async-") {
			continue
		}
		token, err := lock.Token()
		must(t, err)
		want := fmt.Sprintf(`"rival" \(pid %d\) of "uid:\d+@[^"]+" with token %d in exclusive mode`, os.Getpid(), token)
		if t.program.release.Version == "0.17.0" { // it names no program
			want = fmt.Sprintf("with token %d", token)
		}
		if _, message := t.lastTimeout(lock.Name()); !regexp.MustCompile(want).MatchString(message) {
			t.Errorf("%s: %q does not name the holder as %s", lock.Name(), message, want)
		}
	}
}
