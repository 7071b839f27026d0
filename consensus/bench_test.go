package consensus

import (
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/raftlock/raftlock/fsm/command"
)

const benchProposers = 64

// benchLeader returns the leader of three servers that run in real time, without network
// delay and without a disk.
func benchLeader(b *testing.B) *Leadership {
	c := newCluster(b, 3, 0, func(cfg *Config) {
		cfg.HeartbeatTimeout, cfg.ElectionTimeout, cfg.LeaderLease = 3*time.Second, 3*time.Second, 3*time.Second
		cfg.ApplyTimeout, cfg.Observe = 10*time.Second, nil
	})
	c.net.Latency = 0
	b.Cleanup(c.close)
	_, l := c.leader()
	return l
}

func closedLoop(b *testing.B, do func(name string)) {
	b.ResetTimer()
	var next atomic.Int64
	var all sync.WaitGroup
	for range benchProposers {
		all.Go(func() {
			for i := next.Add(1); i <= int64(b.N); i = next.Add(1) {
				do(fmt.Sprint(i % 4096))
			}
		})
	}
	all.Wait()
	b.ReportMetric(float64(b.N)/b.Elapsed().Seconds(), "commands/s")
}

// BenchmarkGroupCommit measures the normal path of proposals.
func BenchmarkGroupCommit(b *testing.B) {
	l := benchLeader(b)
	closedLoop(b, func(name string) {
		if a := propose(b, l, acquire(name)); a.err != nil {
			b.Error(a.err)
		}
	})
}

// BenchmarkBareApply is the baseline for BenchmarkGroupCommit: each command gets an entry
// of its own, and the library batches the entries.
func BenchmarkBareApply(b *testing.B) {
	l := benchLeader(b)
	closedLoop(b, func(name string) {
		data, err := proto.Marshal(&command.Entry{Format: 1, Term: l.Term(), Commands: []*command.Command{acquire(name)}})
		if err != nil {
			b.Error(err)
		}
		if err := l.node.raft.Apply(data, 0).Error(); err != nil {
			b.Error(err)
		}
	})
}

// BenchmarkConfirm measures confirm rounds that are shared by callers who ask at the same
// time.
func BenchmarkConfirm(b *testing.B) {
	l := benchLeader(b)
	closedLoop(b, func(string) {
		if err := l.Confirm(b.Context()); err != nil {
			b.Error(err)
		}
	})
}
