package consensus

import (
	"errors"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftlock/raftlock/consensus/hraft"
	"github.com/raftlock/raftlock/consensus/hraft/rafttest"
)

func TestTransferKeepsProposals(t *testing.T) {
	tests := []struct {
		name string
		cut  bool // the target cannot be reached, so the transfer fails
	}{
		{"hands over", false},
		{"fails", true},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				c := newCluster(t, 3, 0, nil)
				defer c.close()
				m, l := c.leader()
				to := c.followers(m)[0]
				if tt.cut {
					c.net.Cut(to.addr, c.addrs(to)...)
				}
				result := make(chan error, 1)
				go func() { result <- m.node.Transfer(t.Context(), to.id, string(to.addr)) }()
				time.Sleep(time.Millisecond)
				a := propose(t, l, acquire("meanwhile"))
				err := <-result
				if tt.cut {
					if err == nil || a.err != nil {
						t.Fatalf("transfer %v, proposal %v", err, a.err)
					}
					return
				}
				if err != nil {
					t.Fatalf("transfer: %v", err)
				}
				if a.err != nil && !errors.Is(a.err, ErrNotLeading) && !errors.Is(a.err, ErrUnknown) {
					t.Fatalf("proposal: %v", a.err)
				}
				if next, _ := c.leader(m); next != to {
					t.Errorf("%s leads, not %s", next.id, to.id)
				}
			})
		})
	}
}

// TestTransferToAHungServer: raft refuses entries until its TimeoutNow message to the target has
// returned. That must not take as long as the network's timeout.
func TestTransferToAHungServer(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newCluster(t, 3, 0, nil)
		defer c.close()
		m, l := c.leader()
		to := c.followers(m)[0]
		c.net.Change(func() {
			c.net.Timeout = time.Minute
			c.net.Allow = func(_, _ raft.ServerAddress, q any) bool {
				_, ok := q.(*raft.TimeoutNowRequest)
				return !ok
			}
		})
		result := make(chan error, 1)
		go func() { result <- m.node.Transfer(t.Context(), to.id, string(to.addr)) }()
		time.Sleep(100 * time.Millisecond)
		if a := propose(t, l, acquire("meanwhile")); a.err != nil {
			t.Errorf("proposal: %v", a.err)
		}
		if err := <-result; err == nil {
			t.Error("the transfer worked")
		}
	})
}

// TestTransferThatNeverEnds reproduces hashicorp/raft#696. A second transfer to a server
// whose replication hangs waits at a point where nothing can stop it. Meanwhile the
// leader refuses every entry.
func TestTransferThatNeverEnds(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newCluster(t, 3, 0, nil)
		m, l := c.leader()
		to := c.followers(m)[0]
		c.net.Change(func() {
			c.net.Timeout = 10 * time.Minute
			c.net.Allow = func(_, addr raft.ServerAddress, q any) bool {
				_, ok := q.(*raft.AppendEntriesRequest)
				return !ok || addr != to.addr || rafttest.IsHeartbeat(q)
			}
		})
		if a := propose(t, l, acquire("before")); a.err != nil {
			t.Fatal(a.err)
		}
		for range 3 { // the replication may have accepted the first transfer before it hung
			if err := m.node.Transfer(t.Context(), to.id, string(to.addr)); err == nil {
				t.Error("the transfer worked")
			}
			time.Sleep(100 * time.Millisecond) // raft answers first, and only then clears its flag
		}
		if a := propose(t, l, acquire("refused")); !errors.Is(a.err, ErrNotLeading) {
			t.Errorf("proposal: %v", a.err)
		}
		select {
		case err := <-m.fatal:
			if !errors.Is(err, hraft.ErrTransferStuck) {
				t.Errorf("fatal: %v", err)
			}
		default:
			t.Error("the node goes on")
		}
		// Let the messages that hang end, and with them the goroutines of the library
		// that wait for them.
		c.net.Change(func() { c.net.Allow, c.net.Timeout = nil, time.Second })
		time.Sleep(11 * time.Minute)
		c.close()
	})
}
