package processes

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/raftlock/raftlock/tests/helpers/needs"
)

func (a *agent) data() string { return filepath.Join(a.dir, "data") }

// threeVoters returns a cluster of three voters, and a fourth agent that is not started
// yet.
func threeVoters(t *testing.T) (c *cluster, fourth *agent) {
	t.Helper()
	c = newCluster(t, plan{agents: 4, expect: 3})
	for _, a := range c.agents[:3] {
		a.start()
	}
	c.whole(2*formTime, 3)
	return c, c.agents[3]
}

// A voter's machine is cloned, and the clone is started with another name and address.
func TestClonedMachine(t *testing.T) {
	needs.Long(t)
	parallel(t)
	c, clone := threeVoters(t)
	original := c.roles().voters[0]
	original.leave()
	must(t, os.CopyFS(clone.data(), os.DirFS(original.data())))
	original.start()
	c.whole(formTime, 3)
	clone.start()
	for one, other := range map[*agent]*agent{original: clone, clone: original} {
		until(t, formTime, one.Name+" says that there are two", func() error {
			st, err := one.status()
			if err != nil {
				return err
			}
			if !strings.Contains(st.Doing, "copy of this data directory") || !strings.Contains(st.Doing, other.address()) {
				return fmt.Errorf("it says %q", st.Doing)
			}
			if advice := map[*agent]string{original: "stop the other one", clone: "stop this one"}[one]; !strings.Contains(st.Doing, advice) {
				return fmt.Errorf("it says %q, want %q", st.Doing, advice)
			}
			return nil
		})
	}
	// Even with all real voters down, the clone must not grant locks.
	r := c.roles()
	for _, a := range append(r.voters, r.leader) {
		if a != original {
			a.Kill()
		}
	}
	original.Kill()
	pass(5 * time.Second)
	if a := clone.post("acquire", `{"key":"bank","owner":"bob","ttl":"30s","wait":"1s"}`); a.Success {
		t.Errorf("a clone grants locks: %+v", a)
	}
}

// A voter's disk is restored from a snapshot, and no agent that runs remembers what the
// disk has forgotten. Then two owners can hold the lock, but never with the same token.
func TestRestoredMachine(t *testing.T) {
	needs.Long(t)
	parallel(t)
	c, _ := threeVoters(t)
	r := c.roles()
	leader, restored, away := r.leader, r.voters[0], r.voters[1]
	snapshot := filepath.Join(t.TempDir(), "snapshot")
	restored.leave()
	must(t, os.CopyFS(snapshot, os.DirFS(restored.data())))
	restored.start()
	c.whole(formTime, 3)

	away.leave()
	alice := leader.post("acquire", `{"key":"bank","owner":"alice","ttl":"1h","wait":"20s"}`)
	if !alice.Success {
		t.Fatalf("alice: %+v", alice)
	}
	pass(2 * time.Second) // until the leader has noted on its disk what it has applied
	restored.Kill()
	must(t, os.RemoveAll(restored.data()))
	must(t, os.CopyFS(restored.data(), os.DirFS(snapshot)))
	leader.Kill()
	restored.start()
	away.start()
	c.whole(2*formTime, 3)
	bob := restored.post("acquire", `{"key":"bank","owner":"bob","ttl":"1h","wait":"20s"}`)
	if !bob.Success {
		t.Fatalf("bob: %+v", bob)
	}
	if bob.Lock.Version <= alice.Lock.Version {
		t.Errorf("bob has token %d, and alice %d", bob.Lock.Version, alice.Lock.Version)
	}
	// The former leader remembers the lost entries. It must stop, once, and say what it
	// has found.
	leader.start()
	if !leader.Exits(formTime) {
		t.Error("nobody says that committed entries were lost")
		return
	}
	if !strings.Contains(leader.Log(), "the cluster has lost entries that were committed") {
		t.Error("it ends without a word about the entries that were lost")
	}
	leader.start()
	c.whole(formTime, 3)
}
