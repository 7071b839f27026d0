package processes

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	raftlock "github.com/raftlock/raftlock/sdk/go"
	"github.com/raftlock/raftlock/tests/helpers/needs"
)

// remembers waits until the agent has the addresses of the others on its disk.
func (a *agent) remembers(others ...*agent) {
	a.c.t.Helper()
	until(a.c.t, formTime, a.Name+" remembers the others", func() error {
		file, err := os.ReadFile(filepath.Join(a.data(), "peers"))
		for _, b := range others {
			if host := b.address(); err == nil && b != a && !strings.Contains(string(file), `"`+host+":") {
				err = fmt.Errorf("%s is not in %s", host, file)
			}
		}
		return err
	})
}

// Every agent has only the first one in --join, and that host is lost. The others find each other
// after a power cut, though one has a damaged file of addresses. Then the majority is lost, and the
// forwarder finds the recovered cluster.
func TestJoinHostIsLost(t *testing.T) {
	needs.Long(t)
	parallel(t)
	p := plan{agents: 4, expect: 3, forwarders: 1}
	c := newCluster(t, p)
	for _, a := range c.agents {
		join := slices.Index(a.Flags, "--join")
		a.Flags = slices.Delete(a.Flags, join+2, join+2*p.agents)
	}
	c.form(p)
	left, last, forwarder := c.agents[1:], c.agents[2], c.agents[3]
	for _, a := range left {
		a.remembers(left...)
	}
	for _, a := range c.agents {
		a.Kill()
	}
	must(t, os.WriteFile(filepath.Join(last.data(), "peers"), []byte("\x00damaged"), 0o600))

	forwarder.start()
	forwarder.shows(formTime, "the forwarder says that it sees nobody", func(st raftlock.Status) bool { return strings.HasPrefix(st.Doing, "sees no other agent") })
	if out := forwarder.administers(75, nil, "recover", "--yes"); !strings.Contains(out, "sees no other agent") || strings.Contains(out, "--empty") {
		t.Errorf("a recovery is refused with: %s", out)
	}
	c.agents[1].start()
	last.start()
	c.whole(2*formTime, 3)
	before := forwarder.plainly("before", "alice")

	last.remembers(left...)
	c.agents[1].Kill()
	until(t, formTime, "nobody reaches a leader", func() error {
		for _, a := range []*agent{last, forwarder} {
			if st, err := a.status(); err != nil || st.Reach != "NO_QUORUM" {
				return fmt.Errorf("%s: %s, %v", a.Name, st.Reach, err)
			}
		}
		return nil
	})
	last.administers(0, []*agent{last}, "recover", "--yes", "--now")
	until(t, formTime, "the forwarder ends, to follow", func() error {
		if forwarder.Running() {
			return errors.New("it runs")
		}
		return nil
	})
	forwarder.start()
	c.id = "" // it is another cluster now
	c.whole(2*formTime, 1)
	if after := forwarder.plainly("after", "alice"); after <= before {
		t.Errorf("token %d after %d", after, before)
	}
}
