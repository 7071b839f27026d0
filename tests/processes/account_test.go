package processes

import (
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// The log of a waiter's agent names the holder that took the longest part of the wait, and says how its hold ended.
func TestSlowAcquireNamesWhoWasInTheWay(t *testing.T) {
	c := usual(t)
	r := c.roles()
	here, there := r.others[0], r.voters[0]
	const lock = "account/a"
	there.types(t, "acquire", lock, "--owner", "shop", "--ttl", "1m").exits(0)
	billing := there.types(t, "run", "--wait", "1m", lock, "--", "sleep", "60")
	c.waiters(lock, 1)
	// The later holder must have the longest part, however slowly the waiters start.
	began := clock()
	session := here.types(t, "run", "--wait", "1m", lock, "--", "true")
	c.waiters(lock, 2)
	plain := r.leader.types(t, "acquire", lock, "--owner", "late", "--wait", "1m")
	c.waiters(lock, 3)
	there.releases(lock, "shop")
	first := clock() - began
	here.types(t, "run", "--wait", "1500ms", lock, "--", "true").exits(75)
	pass(2*first - 1500*time.Millisecond)
	must(t, billing.Cmd.Process.Signal(unix.SIGTERM))
	session.exits(0)
	plain.granted(lock, there)

	for _, want := range []struct {
		at             *agent
		outcome, ended string
	}{{here, "cancelled", "still_held holders=1"}, {here, "granted", "released holders=2"}, {r.leader, "granted", "released holders=3"}} {
		until(t, formTime, want.at.Name+" logs holder_ended="+want.ended, func() error {
			for line := range strings.Lines(want.at.Log()) {
				if strings.Contains(line, "lock="+lock+" ") && strings.Contains(line, "outcome="+want.outcome) &&
					strings.Contains(line, "holder_command=sleep") && strings.Contains(line, "holder_ended="+want.ended) {
					return nil
				}
			}
			return errStill
		})
	}
}
