package processes

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/raftlock/raftlock/sdk/go/guard"
	"github.com/raftlock/raftlock/tests/helpers/devagent"
)

// A holder is stopped (SIGSTOP) for longer than its TTL. When its lease ends, the next
// waiter gets the lock. When the first holder runs again, its first check must say
// "lost", and so must all later ones.
func TestStoppedHolder(t *testing.T) {
	c := usual(t)
	var took []time.Duration
	const ttl = 2 * time.Second
	for n := range trials(t, 1) {
		took = append(took, stopHolder(c, fmt.Sprintf("stopped-%d", n), ttl))
	}
	figure(t, "from the stop of a holder with TTL %s to the next one's grant: %s; promised within 1.35 TTL = %s, a tick and a commit",
		ttl, spread(took), 135*ttl/100)
}

func stopHolder(c *cluster, name string, ttl time.Duration) time.Duration {
	t, r := c.t, c.roles()
	t.Helper()
	term := statusOf(t, r.leader).Term
	next := r.voters[0].application().open(longTTL)
	holder := r.others[0].application().open(ttl)
	first := holder.lock(name)
	holder.must(order{Do: "watch", Lock: name})
	granted := next.wait(name, 1)
	pass(ttl / 2) // until it sends heartbeats regularly
	stopped := clock()
	devagent.Suspend(t, holder.proc.PID())
	second := c.good(granted, "the next one's lock")
	took := second.Ended - stopped
	if second.Token <= first.Token {
		t.Errorf("token %d after %d", second.Token, first.Token)
	}
	limit := 135*ttl/100 + slack
	// A busy machine may cause an election. The new leader starts the lease again.
	if statusOf(t, r.voters[0]).Term != term {
		limit += readTime + ttl
	}
	if took > limit {
		t.Errorf("granted %s after the stop; %s is the limit", took, limit)
	}
	send(t, holder.proc, unix.SIGCONT)
	seen := holder.watched(name)
	// The process may have been stopped in the middle of a look, after it had noted the
	// time and before it checked the handle. The time of such a look is before the stop,
	// so it cannot break this condition.
	if seen.LastValid >= second.Ended || seen.Again != 0 {
		t.Errorf("a check after the next grant said valid: granted at %s, stopped at %s, log %+v", second.Ended, stopped, seen)
	}
	if seen.Deadline >= second.Ended {
		t.Errorf("the first one's deadline %s reaches beyond the next grant, %s", seen.Deadline, second.Ended)
	}
	if now := holder.ask(order{Do: "check", Lock: name}); now.Valid || now.Failure == nil || now.Failure.Reason != "LOST" {
		t.Errorf("the first one's handle: %+v", now)
	}

	guardRefuses(t, name, first.Token, second.Token)
	c.dismiss()
	return took
}

// guardRefuses checks that a guard accepts the first holder's token, and no longer
// accepts it after it has seen the next one's.
func guardRefuses(t testing.TB, resource string, first, second uint64) {
	t.Helper()
	g, err := guard.Open(runPath("guard"))
	must(t, err)
	defer func() { must(t, g.Close()) }()
	must(t, g.Check(resource, first))
	must(t, g.Check(resource, second))
	if err := g.Check(resource, first); !errors.Is(err, guard.ErrStale) {
		t.Errorf("the guard, shown token %d after %d: %v", first, second, err)
	}
}

// slack is added to promised times, because the machine may be busy: a timer can fire
// late, and a commit can wait for a disk that others use.
const slack = 1500 * time.Millisecond
