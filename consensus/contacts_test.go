package consensus

import (
	"bytes"
	"io"
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

// Gossip needs about ten seconds to notice that a voter is missing. By then an operator
// may already be restarting the next host, so the leader must notice sooner.
func TestLeaderMissesAVoterWithinTwoSeconds(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newCluster(t, 3, 0, nil)
		defer c.close()
		m, _ := c.leader()
		time.Sleep(time.Second)
		lost := c.followers(m)[0]
		for _, other := range c.members {
			if m.node.Silent(other.id) {
				t.Errorf("%s is called silent, and answers", other.id)
			}
		}
		c.net.Cut(lost.addr, c.addrs(lost)...)
		time.Sleep(2 * time.Second)
		for _, other := range c.members {
			if got := m.node.Silent(other.id); got != (other == lost) {
				t.Errorf("%s, cut off being %s: silent is %t", other.id, lost.id, got)
			}
			if other != m && other.node.Silent(lost.id) {
				t.Errorf("%s does not lead, and says who is silent", other.id)
			}
		}
		c.net.Heal()
		time.Sleep(2 * time.Second)
		if l, _ := c.leader(); l.node.Silent(lost.id) {
			t.Error("still called silent after it came back")
		}
	})
}

// slowReceiver reads one byte of a snapshot each second.
type slowReceiver struct{ preVoting }

func (slowReceiver) InstallSnapshot(_ raft.ServerID, _ raft.ServerAddress, _ *raft.InstallSnapshotRequest, _ *raft.InstallSnapshotResponse, data io.Reader) (err error) {
	for ; err == nil; time.Sleep(time.Second) {
		_, err = data.Read([]byte{0})
	}
	return err
}

// The roles manager removes a standby that has been silent for a minute.
func TestALongSnapshotIsNoLongSilence(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newCluster(t, 3, 0, nil)
		defer c.close()
		m, _ := c.leader()
		time.Sleep(time.Second)
		f, l := c.followers(m)[0], m.node.Leadership()
		c.net.Cut(f.addr, c.addrs(f)...)
		_ = transport{slowReceiver{}, m.node}.InstallSnapshot(f.id, f.addr, &raft.InstallSnapshotRequest{Term: l.Term()}, nil, bytes.NewReader(make([]byte, 20)))
		for _, want := range []time.Duration{time.Second, 11 * time.Second} {
			if got := l.Contact(f.id).Silence; got != want || !m.node.Silent(f.id) {
				t.Errorf("it is silent for %v, want %v", got, want)
			}
			time.Sleep(10 * time.Second)
		}
	})
}
