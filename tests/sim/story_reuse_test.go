package sim

import (
	"testing"
	"time"

	"github.com/raftlock/raftlock/fsm/command"
)

// The leader is cut off together with one other voter, and that voter takes over the address
// of a third one. Raft itself does not check which server answers at an address. It would
// count that voter twice, and the minority would commit.
func TestStoryAddressReusedCommits(t *testing.T) {
	story(t, func(c *Cluster) {
		old := c.Leader()
		agent := c.linked("raw")
		defer agent.Close()
		at := c.result(agent, agent.Open(1, 1, time.Minute)).Attachment
		others := c.votersBut(old)
		// A new cluster still writes entries. If the cut lost one, the leader would wait for its answer and send no other.
		time.Sleep(time.Second)
		c.caughtUp(others[1]) // it can be elected then, although nobody reaches it
		c.W.Net.Partition([]*Host{old.Host, others[0].Host, agent.host})
		c.W.MoveAddr(others[1].Host.Addr(), others[0].Host)
		id := agent.Send(AcquireFor(1, at, 2, "x"))[0]
		c.Wait(time.Minute, "another leader", func() bool { l := c.Leader(); return l != nil && l != old })
		if a, err := agent.Answer(id, 20*time.Second); err == nil && a.GetResult().GetCode() == command.Code_CODE_OK {
			c.Fatal("a minority committed: %v", a)
		}
		if old.Agent().Leading() {
			c.Fatal("leads on with two of five")
		}
	})
}
