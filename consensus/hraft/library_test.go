package hraft

import (
	"fmt"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftlock/raftlock/consensus/hraft/rafttest"
)

// bare is a cluster of three servers that run only the library, without our code around
// it. They use the library's own transport, or one that a test wraps. Their names are "0"
// to "2".
type bare struct {
	t      testing.TB
	nodes  [3]*raft.Raft
	lists  [3]*list
	disks  [3]*rafttest.Disk
	layers [3]*pipeListener
}

func newBare(t testing.TB, trans func(*pipeListener) raft.Transport, tune func(i int, cfg *raft.Config)) *bare {
	t.Helper()
	b, net := &bare{t: t}, &pipes{}
	var conf raft.Configuration
	for i := range b.nodes {
		name := fmt.Sprint(i)
		conf.Servers = append(conf.Servers, raft.Server{ID: raft.ServerID(name), Address: raft.ServerAddress(name)})
	}
	for i := range b.nodes {
		b.layers[i], b.lists[i], b.disks[i] = net.listen(conf.Servers[i].Address), &list{}, rafttest.NewDisk()
		cfg, via, snapshots := raft.DefaultConfig(), trans(b.layers[i]), raft.NewInmemSnapshotStore()
		cfg.LocalID, cfg.Logger = conf.Servers[i].ID, newLogger(testLog())
		if tune != nil {
			tune(i, cfg)
		}
		err := raft.BootstrapCluster(cfg, b.disks[i], b.disks[i], snapshots, via, conf)
		if err == nil {
			b.nodes[i], err = raft.NewRaft(cfg, b.lists[i], b.disks[i], b.disks[i], snapshots, via)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	return b
}

// lead waits until a server other than except leads.
func (b *bare) lead(except int) int {
	b.t.Helper()
	leader := -1
	until(b.t, "somebody leads", func() bool {
		for i, n := range b.nodes {
			if i != except && n.State() == raft.Leader {
				leader = i
			}
		}
		return leader >= 0
	})
	return leader
}

func (b *bare) apply(i int, what string) {
	b.t.Helper()
	if err := b.nodes[i].Apply([]byte(what), 0).Error(); err != nil {
		b.t.Fatal(err)
	}
}

// close first ends the connections, because the library's shutdown waits for calls that
// hang on them.
func (b *bare) close() {
	for _, l := range b.layers {
		_ = l.Close()
	}
	for _, n := range b.nodes {
		if err := n.Shutdown().Error(); err != nil {
			b.t.Error(err)
		}
	}
	time.Sleep(time.Minute) // until calls that still hang have reached their timeouts
}

// TestStalledDiskOfTheLibrary shows hashicorp/raft#503: if a leader's disk hangs, the
// leader still sends heartbeats, for ever, and nothing is committed. If this test fails,
// the library has been fixed, and we can check whether package consensus still needs its
// ApplyTimeout.
func TestStalledDiskOfTheLibrary(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newBare(t, func(l *pipeListener) raft.Transport {
			return repaired(NewTransport(libraryOnly(l), nil, testLog()))
		}, nil)
		defer c.close()
		lead, hold := c.lead(-1), make(chan struct{})
		c.disks[lead].Change(func() { c.disks[lead].Hold = hold })
		stuck := c.nodes[lead].Apply([]byte("x"), 0)
		answered := make(chan error, 1)
		go func() { answered <- stuck.Error() }()
		time.Sleep(2 * time.Minute)
		select {
		case err := <-answered:
			t.Errorf("answered: %v", err)
		default:
		}
		for i, n := range c.nodes {
			if _, id := n.LeaderWithID(); id != raft.ServerID(fmt.Sprint(lead)) {
				t.Errorf("server %d follows %q two minutes after the leader's disk stood still", i, id)
			}
		}
		close(hold)
		<-answered
	})
}
