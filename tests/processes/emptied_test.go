package processes

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	raftlock "github.com/raftlock/raftlock/sdk/go"
	"github.com/raftlock/raftlock/tests/helpers/needs"
)

// returnsEmpty kills the agent, and starts it again at once without its data.
func (a *agent) returnsEmpty() {
	a.c.t.Helper()
	a.Kill()
	must(a.c.t, os.RemoveAll(a.data()))
	a.start()
}

// A sole voter, which joins nobody itself, is back without its data before gossip has missed it. It follows
// recover.md from its first status to a lock with a higher token, and then loses its data again, with default settings.
// This time no agent survives, so it follows those steps too.
func TestEveryDiskIsLost(t *testing.T) {
	needs.Long(t)
	parallel(t)
	c := newCluster(t, plan{agents: 2, expect: 1, forwarders: 1})
	voter, survivor := c.agents[0], c.agents[1]
	voter.Flags = voter.Flags[:len(voter.Flags)-2] // its last join target is the survivor
	voter.start()
	survivor.start()
	c.whole(2*formTime, 1)
	token := survivor.plainly("reports", "first") + 1<<50 // a resource may have seen any token
	pass(20 * time.Second)                                // until then, a new agent syncs with the others anyway

	voter.returnsEmpty()
	until(t, formTime, "the voter has joined the survivor", func() error {
		st, err := voter.status()
		switch {
		case err != nil:
			return err
		case st.ClusterID != "" && st.ClusterID != c.id:
			t.Fatal("the voter has founded a second cluster")
		case st.ClusterID == "" || st.Reach != "NO_QUORUM":
			return errors.New(st.Doing)
		}
		return nil
	})
	until(t, formTime, "the status leads to a recovery", func() error { // an agent that has just started guesses nothing
		if out := voter.types(t, "status").exits(1); !strings.Contains(out, "raftlock admin recover --empty --above") {
			return errors.New(out)
		}
		return nil
	})
	voter.administers(0, c.agents, "recover", "--empty", "--above", fmt.Sprint(token), "--yes", "--now")
	if next := voter.plainly("reports", "second"); next <= token {
		t.Errorf("token %d follows token %d", next, token)
	}

	token = voter.plainly("last", "second")
	survivor.Kill()
	voter.waitsForInit()
	voter.returnsEmpty()
	pass(5 * time.Second) // longer than a founding takes
	if st, err := voter.status(); err != nil || st.ClusterID != "" || !strings.Contains(st.Doing, "raftlock admin init") {
		t.Errorf("alone, the voter has the cluster %q, and says %q: %v", st.ClusterID, st.Doing, err)
	}
	voter.administers(0, nil, "init", "--yes")
	backup := filepath.Join(t.TempDir(), "locks.snap")
	voter.supervised(0, nil, "snapshot", "save", backup, "--admin-socket", voter.AdminSocket)
	voter.supervised(0, []*agent{voter}, "snapshot", "restore", backup, "--above", fmt.Sprint(token), "--yes", "--now", "--admin-socket", voter.AdminSocket)
	if next := voter.plainly("reports", "third"); next <= token {
		t.Errorf("after init, token %d follows token %d", next, token)
	}
}

// A sole voter is moved to another host, and the old host boots again with its outdated directory.
func TestOldHostOfAMovedSoleVoter(t *testing.T) {
	needs.Only(t, "agents")
	needs.Long(t)
	parallel(t)
	c := newCluster(t, plan{agents: 2, expect: 1})
	old, moved := c.agents[0], c.agents[1]
	old.start()
	c.whole(2*formTime, 1)
	old.leave()
	must(t, os.CopyFS(moved.data(), os.DirFS(old.data())))
	moved.start()
	c.whole(formTime, 1)
	moved.plainly("bank", "alice")

	old.start()
	says := func(text string) {
		t.Helper()
		old.shows(formTime, "the old host says what to do", func(st raftlock.Status) bool { return strings.Contains(st.Doing, text) })
	}
	says("the other agent is the working member")
	moved.Kill()
	says("an outdated copy of the only voter")
	if a := old.post("acquire", `{"key":"bank","owner":"bob","ttl":"30s","wait":"1s"}`); a.Success {
		t.Errorf("the old host grants locks: %+v", a)
	}
}
