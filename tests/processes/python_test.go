package processes

import (
	"fmt"
	"path/filepath"
	"testing"
	"time"

	"github.com/raftlock/raftlock/tests/helpers/devagent"
	"github.com/raftlock/raftlock/tests/helpers/needs"
)

func pythonProgram(t testing.TB) string {
	t.Helper()
	path, _ := devagent.Python(t, root)
	return path
}

// python starts an application that uses the Python SDK.
func (a *agent) python(ttl time.Duration) *application {
	a.c.t.Helper()
	program := filepath.Join("testdata", "application.py")
	return a.applicationAs(spawn{path: pythonProgram(a.c.t), args: []string{"-B", program}}).open(ttl)
}

// A holder is killed. A waiter at another agent, which uses the SDK of the other
// language, gets the lock with a higher token.
func TestPythonAndGo(t *testing.T) {
	const ttl = 30 * time.Second // so long that no lease can have run out
	for _, test := range []struct {
		name         string
		holder, next func(a *agent) *application
	}{
		{"Python holds and Go waits", pythonApplication(ttl), goApplication(ttl)},
		{"Go holds and Python waits", goApplication(ttl), pythonApplication(ttl)},
	} {
		t.Run(test.name, func(t *testing.T) {
			c := usual(t)
			var took []time.Duration
			for n := range trials(t, 2) {
				r := c.roles()
				from, to := r.others[0], r.voters[0]
				if n%2 == 1 {
					from, to = to, from
				}
				name, holder, next := fmt.Sprintf("across/%s/%d", t.Name(), n), test.holder(from), test.next(to)
				took = append(took, killAndGrant(c, name, ttl, holder.lock(name).Token, holder, next))
			}
			figure(t, "from the holder's kill to the next one's grant: %s", spread(took))
		})
	}
}

func pythonApplication(ttl time.Duration) func(*agent) *application {
	return func(a *agent) *application { return a.python(ttl) }
}

func goApplication(ttl time.Duration) func(*agent) *application {
	return func(a *agent) *application { return a.application().open(ttl) }
}

// A Python process forks while it holds a lock, so the child has a copy of the handle.
// Whatever the child does to it, the parent must keep the lock.
func TestPythonFork(t *testing.T) {
	needs.Long(t)
	const ttl = 10 * time.Second // so long that the lock outlives an election on a busy host
	c := usual(t)
	r := c.roles()
	holder, other := r.others[0].python(ttl), r.voters[0].application().open(ttl)
	first := holder.lock("forked")
	for range 3 {
		holder.must(order{Do: "fork", Lock: "forked"})
	}
	// The parent continues to send heartbeats, so the deadline must move forward by several of them.
	forked := holder.must(order{Do: "check", Lock: "forked"})
	until(t, formTime, "the lease is renewed", func() error {
		now := holder.must(order{Do: "check", Lock: "forked"})
		switch {
		case !now.Valid || now.Token != first.Token:
			t.Fatalf("valid %v, token %d, was %d", now.Valid, now.Token, first.Token)
		case now.Deadline < forked.Deadline+ttl/2:
			return fmt.Errorf("the deadline is %s", now.Deadline)
		}
		return nil
	})
	if r := other.ask(order{Do: "lock", Lock: "forked", Try: true}); r.Failure == nil || r.Failure.Reason != "HELD" {
		t.Fatalf("another one's try: %v", r.Failure)
	}
	holder.must(order{Do: "unlock", Lock: "forked"})
	if second := other.lock("forked"); second.Token <= first.Token {
		t.Fatalf("token %d after %d", second.Token, first.Token)
	}
	c.dismiss()
}
