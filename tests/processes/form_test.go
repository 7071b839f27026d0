package processes

import (
	"testing"
	"time"

	"github.com/raftlock/raftlock/tests/helpers/needs"
)

// Nine new agents know only addresses and --expect 5. They must form one cluster with
// five voters.
func TestFreshAgentsFormOneCluster(t *testing.T) {
	parallel(t)
	var took []time.Duration
	for range trials(t, 1) {
		t.Run("nine", func(t *testing.T) {
			c := newCluster(t, plan{agents: 9, expect: 5})
			began := clock()
			for _, a := range c.agents {
				a.start()
			}
			c.whole(formTime, 5)
			took = append(took, clock()-began)
			voters := len(c.roles().voters) + 1
			if voters != 5 {
				t.Errorf("%d voters, not 5", voters)
			}
		})
	}
	figure(t, "nine fresh agents serve one cluster of five voters after %s", spread(took))
}

// Standbys and forwarders restart while they are cut off from all voters. There are as
// many of them as --expect says, but they must not form a new cluster.
func TestOthersAloneFoundNothing(t *testing.T) {
	needs.Long(t)
	parallel(t)
	c := formed(t, plan{agents: 10, expect: 5, apart: true})
	var cut []int
	others := c.roles().others
	for _, a := range others {
		cut = append(cut, a.index)
	}
	c.net.split(t, cut)
	for _, a := range others {
		a.Kill()
	}
	for _, a := range others {
		a.start()
	}
	// New agents form a cluster when the list of visible agents has not changed for 3 s.
	// So wait for more than twice as long.
	for over := clock() + 8*time.Second; clock() < over; pass(200 * time.Millisecond) {
		for _, a := range others {
			st, err := a.status()
			if err != nil {
				continue // the agent is not up yet
			}
			if st.ClusterID != "" && st.ClusterID != c.id {
				t.Fatalf("%s is of the new cluster %s; the old one is %s", a.Name, st.ClusterID, c.id)
			}
			for _, node := range st.Nodes {
				if node.Role == "voter" && node.Alive {
					t.Fatalf("%s, cut off, sees the voter %s alive", a.Name, node.Name)
				}
			}
		}
	}
	for _, a := range others {
		st, err := a.status()
		if err != nil {
			t.Fatalf("%s does not serve its socket: %v", a.Name, err)
		}
		if st.HasQuorum {
			t.Errorf("%s, cut off, says that a leader proved to lead", a.Name)
		}
	}
	c.net.heal(t)
	c.whole(2*formTime, 5)
}
