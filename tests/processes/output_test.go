package processes

import (
	"fmt"
	"os"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	raftlock "github.com/raftlock/raftlock/sdk/go"
	"github.com/raftlock/raftlock/tests/helpers/needs"
)

// unread replaces the agent's log by a full pipe that nobody reads. The log driver of a
// container can behave like that.
func (a *agent) unread() {
	a.c.t.Helper()
	read, write, err := os.Pipe()
	must(a.c.t, err)
	a.c.t.Cleanup(func() { _ = read.Close() })
	size, err := unix.FcntlInt(write.Fd(), unix.F_GETPIPE_SZ, 0)
	must(a.c.t, err)
	_, err = write.Write(make([]byte, size))
	must(a.c.t, err)
	a.c.t.Cleanup(func() { _ = write.Close() })
	a.output = write
}

// Nobody reads the logs of three voters. They must still elect a leader, and another one
// when the first is killed. A holder must keep its lock, and the agents must stop in
// time.
func TestVotersWhoseLogNobodyReads(t *testing.T) {
	needs.Only(t, "agents")
	needs.Long(t)
	parallel(t)
	p := plan{agents: 3, expect: 3}
	c := newCluster(t, p)
	for _, a := range c.agents {
		a.Flags = append(a.Flags, "--log-level", "debug") // so that they try to log a lot
		a.unread()
	}
	c.form(p)
	r := c.roles()
	holder := r.voters[0].application().open(10 * time.Second)
	holder.lock("kept")
	killed := clock()
	r.leader.Kill()
	r.voters[0].shows(formTime, "another leader", func(st raftlock.Status) bool {
		return st.HasQuorum && st.LeaderName != "" && st.LeaderName != r.leader.Name
	})
	elected := clock() - killed
	if limit := 10 * time.Second; elected > limit {
		t.Errorf("a new leader after %s; %s is the limit", elected, limit)
	}
	if now := holder.ask(order{Do: "check", Lock: "kept"}); !now.Valid {
		t.Errorf("the holder lost its lock: %+v", now.Failure)
	}
	c.dismiss()
	took := time.Duration(0)
	for _, a := range r.voters {
		began := clock()
		a.leave()
		took = max(took, clock()-began)
		if got := a.Cmd.ProcessState.String(); got != "exit status 0" {
			t.Errorf("%s ended with %s", a.Name, got)
		}
	}
	if limit := 10 * time.Second; took > limit {
		t.Errorf("a stop took %s; %s is the limit", took, limit)
	}
	figure(t, "with logs that nobody reads: a new leader after %s, stops in %s at most", round(elected), round(took))
}

func round(d time.Duration) string { return fmt.Sprint(d.Round(10 * time.Millisecond)) }
