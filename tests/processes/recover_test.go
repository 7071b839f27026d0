package processes

import (
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	raftlock "github.com/raftlock/raftlock/sdk/go"
	"github.com/raftlock/raftlock/sdk/go/guard"
	"github.com/raftlock/raftlock/tests/helpers/needs"
)

// administers is supervised for a command below "raftlock admin".
func (a *agent) administers(status int, up []*agent, args ...string) string {
	a.c.t.Helper()
	return a.supervised(status, up, append([]string{"admin", "--admin-socket", a.AdminSocket}, args...)...)
}

// supervised starts a command of the CLI at the agent, and waits for its end. Meanwhile it starts
// all agents again that have ended by themselves, as systemd does. Only those in up count.
func (a *agent) supervised(status int, up []*agent, args ...string) string {
	t := a.c.t
	t.Helper()
	p := a.types(t, args...)
	for {
		select {
		case <-p.Done():
			return p.exits(status) + p.errors.String()
		case <-time.After(100 * time.Millisecond):
		}
		for _, b := range up {
			if !b.Running() {
				b.start()
			}
		}
	}
}

// plainly acquires a lock for an owner, and returns the token.
func (a *agent) plainly(lock, owner string) uint64 {
	a.c.t.Helper()
	token, err := strconv.ParseUint(strings.TrimSpace(a.types(a.c.t, "acquire", lock, "--owner", owner, "--ttl", "10m", "--timeout", "20s").exits(0)), 10, 64)
	must(a.c.t, err)
	return token
}

// Four of five hosts lose their disks, or seem to. The last one makes a new cluster with the
// command that the manual names. Two hosts come back with empty disks, and two with their old
// ones. In the end all five belong to the new cluster, which has the locks of the old one,
// and no old token is accepted any more.
func TestMajorityIsLost(t *testing.T) {
	needs.Long(t)
	parallel(t)
	c := formed(t, plan{agents: 5, expect: 5})
	r := c.roles()
	last := r.voters[0]
	if out := last.administers(75, nil, "recover", "--yes"); !strings.Contains(out, "this cluster works") {
		t.Errorf("a cluster that works is recovered: %s", out)
	}
	store := guard.InMemory()
	stale := last.plainly("reports", "first")
	must(t, store.Check("reports", stale))
	last.types(t, "release", "reports", "--owner", "first", "--token", strconv.FormatUint(stale, 10)).exits(0)
	kept := last.plainly("kept", "alice")
	until(t, formTime, "the last host has the lock", func() error {
		out := last.types(t, "get", "kept", "--stale", "--json").exits(0)
		if !strings.Contains(out, fmt.Sprint(kept)) {
			return errors.New(out)
		}
		return nil
	})
	pass(1500 * time.Millisecond) // it writes down once a second what was committed

	lost := append(r.voters[1:], r.leader)
	for _, a := range lost {
		a.Kill()
	}
	last.leave() // an administrator restarts everything first
	last.start()
	last.shows(formTime, "it says that there is no quorum", func(st raftlock.Status) bool { return st.Reach == "NO_QUORUM" })
	out := last.administers(0, []*agent{last}, "recover", "--yes", "--now")
	t.Log(out)
	last.logsCaller(`recovery" now=true empty=false above=0`)
	if held, err := last.get("kept"); err != nil || held.Token != kept {
		t.Errorf("alice's lock with token %d: %+v, %v", kept, held, err)
	}
	next := last.plainly("reports", "second")
	must(t, store.Check("reports", next))
	if err := store.Check("reports", stale); !errors.Is(err, guard.ErrStale) {
		t.Errorf("after token %d, the old token %d is accepted: %v", next, stale, err)
	}

	for i, a := range lost {
		if i < 2 {
			must(t, os.RemoveAll(a.data()))
		}
		a.start()
	}
	say := func() {
		t.Helper()
		for _, a := range lost[2:] {
			until(t, formTime, a.Name+" says what to do", func() error {
				if !a.Running() {
					a.start()
				}
				st, err := a.status()
				if err == nil && !strings.Contains(st.Doing, "raftlock admin follow") {
					err = errors.New(st.Doing)
				}
				return err
			})
		}
	}
	say()
	// If an agent sees the new cluster only after it has started Raft, it says so and ends.
	// Then it is started again, as systemd does.
	pass(3 * time.Second)
	say()
	for _, a := range lost[2:] {
		t.Log(a.administers(0, []*agent{a}, "follow"))
		must(t, a.hasLogged("following a recovered cluster", " command=raftlock"))
	}
	c.id = "" // it is another cluster now
	c.whole(2*formTime, 5)
}
