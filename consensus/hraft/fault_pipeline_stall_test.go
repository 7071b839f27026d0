package hraft

import (
	"context"
	"errors"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftlock/raftlock/tests/helpers/needs"
)

// libraryStream adapts a Stream to the library's transport.
type libraryStream struct{ Stream }

func (s libraryStream) Dial(to raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	return s.Stream.Dial("", string(to), timeout)
}

// library is the library's transport, and can also end its pipelines from outside.
// Otherwise a pipeline that hangs would keep its server from shutting down.
type library struct {
	*raft.NetworkTransport
	mu    sync.Mutex
	pipes []raft.AppendPipeline
}

func (l *library) AppendEntriesPipeline(id raft.ServerID, to raft.ServerAddress) (raft.AppendPipeline, error) {
	p, err := l.NetworkTransport.AppendEntriesPipeline(id, to)
	if err != nil {
		return nil, err
	}
	p = readSlowly(p)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.pipes = append(l.pipes, p)
	return p, nil
}

// slowlyRead is a pipeline in which raft needs 20 ms to read a refusal. The fault is a race between raft's
// sender and its reader, and this lets the sender win every time.
type slowlyRead struct {
	raft.AppendPipeline
	answers chan raft.AppendFuture
	stop    context.CancelFunc
}

func readSlowly(p raft.AppendPipeline) raft.AppendPipeline {
	ctx, stop := context.WithCancel(context.Background())
	answers := make(chan raft.AppendFuture)
	go func() {
		for ctx.Err() == nil {
			select {
			case a := <-p.Consumer():
				select {
				case answers <- slowAnswer{a}:
				case <-ctx.Done():
				}
			case <-ctx.Done():
			}
		}
	}()
	return slowlyRead{p, answers, stop}
}

func (p slowlyRead) Consumer() <-chan raft.AppendFuture { return p.answers }

func (p slowlyRead) Close() error {
	p.stop()
	return p.AppendPipeline.Close()
}

type slowAnswer struct{ raft.AppendFuture }

func (a slowAnswer) Response() *raft.AppendEntriesResponse {
	r := a.AppendFuture.Response()
	if !r.Success {
		time.Sleep(20 * time.Millisecond)
	}
	return r
}

func (l *library) end() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, p := range l.pipes {
		_ = p.Close()
	}
}

// TestRefusedWritesParkNoFollower shows hashicorp/raft#612 on the library's own
// transport. If a follower refuses an entry while others are on their way, the leader
// never sends it anything again, although its heartbeats look healthy. If the "library
// alone" half fails, the library has been fixed, and its own pipeline could be used.
func TestRefusedWritesParkNoFollower(t *testing.T) {
	needs.Slow(t)
	for _, test := range []struct {
		name  string
		trans func(*pipeListener) raft.Transport
		parks bool
	}{
		{"library alone", func(l *pipeListener) raft.Transport {
			return &library{NetworkTransport: raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{
				Stream: libraryStream{l}, MaxPool: 3, Timeout: time.Second, Logger: newLogger(testLog()),
			})}
		}, true},
		{"ours", func(l *pipeListener) raft.Transport {
			return repaired(NewTransport(libraryOnly(l), nil, testLog()))
		}, false},
		{"our pipeline", func(l *pipeListener) raft.Transport {
			return repairedFar(NewTransport(libraryOnly(l), nil, testLog()))
		}, false},
	} {
		t.Run(test.name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				if behind := refusing(t, test.trans); (behind > 0) != test.parks {
					t.Errorf("20 s after its last refusal the follower is %d entries behind", behind)
				}
			})
		})
	}
}

// refusing makes a follower refuse entries now and then, under load. It returns how many
// entries the follower is behind, long after the last refusal.
func refusing(t *testing.T, trans func(*pipeListener) raft.Transport) (behind uint64) {
	var ends []func()
	c := newBare(t, func(l *pipeListener) raft.Transport {
		made := trans(l)
		if lib, ok := made.(*library); ok {
			ends = append(ends, lib.end)
		}
		return made
	}, nil)
	defer func() {
		for _, end := range ends {
			end()
		}
		c.close()
	}()
	lead := c.lead(-1)
	follower := (lead + 1) % len(c.nodes)
	over := make(chan struct{})
	go func() {
		defer close(over)
		for range 6000 {
			c.nodes[lead].Apply([]byte("x"), 0)
			time.Sleep(time.Millisecond)
		}
	}()
	disk := c.disks[follower]
	disk.Change(func() { disk.Delay = time.Millisecond })
	for range 40 {
		time.Sleep(100 * time.Millisecond)
		disk.Change(func() { disk.Fail = errors.New("no space left on device") })
		time.Sleep(5 * time.Millisecond)
		disk.Change(func() { disk.Fail = nil })
	}
	<-over
	time.Sleep(20 * time.Second)
	if c.nodes[lead].State() != raft.Leader {
		t.Fatal("the leader changed: it says nothing")
	}
	return c.nodes[lead].AppliedIndex() - c.nodes[follower].AppliedIndex()
}
