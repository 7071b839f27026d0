package hraft

import (
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

// keptLayer is a TCP listener that keeps the connections that it has accepted or made.
type keptLayer struct {
	tcpLayer
	mu   sync.Mutex
	kept []net.Conn
}

func (l *keptLayer) Accept() (net.Conn, error) { return l.keep(l.tcpLayer.Accept()) }

func (l *keptLayer) Dial(id raft.ServerID, to string, timeout time.Duration) (net.Conn, error) {
	return l.keep(l.tcpLayer.Dial(id, to, timeout))
}

func (l *keptLayer) keep(c net.Conn, err error) (net.Conn, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if err == nil {
		l.kept = append(l.kept, c)
	}
	return c, err
}

// closeAll closes the connections, as the kernel does when the process ends.
func (l *keptLayer) closeAll() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, c := range l.kept {
		_ = c.Close()
	}
}

// A server restarts. The next message to it must arrive, although all connections from before
// are closed. If the "library alone" half fails, the library has been fixed, and only appends
// still need the repair.
func TestMessagesToAServerThatRestarted(t *testing.T) {
	for _, test := range []struct {
		name  string
		trans func(tcpLayer) raft.Transport
		fails bool
	}{
		{"library alone", func(l tcpLayer) raft.Transport {
			return raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{
				Stream: libraryStream{l}, MaxPool: connectionsMax, Timeout: time.Minute, Logger: newLogger(testLog()),
			})
		}, true},
		{"ours", func(l tcpLayer) raft.Transport { return NewTransport(libraryOnly(l), nil, testLog()) }, false},
	} {
		t.Run(test.name, func(t *testing.T) {
			layer := &keptLayer{tcpLayer: listenTCP(t)}
			to, from := NewTransport(libraryOnly(layer), nil, testLog()), test.trans(listenTCP(t))
			defer func() { _ = to.Close() }()
			defer func() { _ = from.(raft.WithClose).Close() }()
			answers := make(chan error, connectionsMax)
			ask := func() {
				answers <- from.(raft.WithPreVote).RequestPreVote("to", to.LocalAddr(), &raft.RequestPreVoteRequest{Term: 1}, new(raft.RequestPreVoteResponse))
			}
			// Messages that wait for their answers at the same time need a connection each.
			var waiting []raft.RPC
			for range connectionsMax {
				go ask()
				waiting = append(waiting, <-to.Consumer())
			}
			for _, q := range waiting {
				q.Respond(new(raft.RequestPreVoteResponse), nil)
				if err := <-answers; err != nil {
					t.Fatal(err)
				}
			}
			layer.closeAll()
			go ask()
			select {
			case q := <-to.Consumer():
				q.Respond(new(raft.RequestPreVoteResponse), nil)
				if err := <-answers; err != nil || test.fails {
					t.Errorf("the message arrived; error %v", err)
				}
			case err := <-answers:
				if !test.fails {
					t.Errorf("the message was lost: %v", err)
				}
			}
		})
	}
}

// The connection of a vote stays idle while this server leads. Meanwhile the follower may restart, or
// its key may be deleted here. The leader must still be able to hand over, and to send a snapshot.
func TestMessagesAfterIdleConnectionsWereClosed(t *testing.T) {
	for name, send := range map[string]func(*Transport, raft.ServerAddress) error{
		"hand-over": func(from *Transport, to raft.ServerAddress) error {
			return from.TimeoutNow("to", to, new(raft.TimeoutNowRequest), new(raft.TimeoutNowResponse))
		},
		"snapshot": func(from *Transport, to raft.ServerAddress) error {
			return from.InstallSnapshot("to", to, new(raft.InstallSnapshotRequest), new(raft.InstallSnapshotResponse), strings.NewReader(""))
		},
	} {
		for _, closer := range []string{"leader", "follower"} {
			t.Run(name+" after the "+closer+" closed them", func(t *testing.T) {
				layers := map[string]*keptLayer{"leader": {tcpLayer: listenTCP(t)}, "follower": {tcpLayer: listenTCP(t)}}
				from, to := NewTransport(libraryOnly(layers["leader"]), nil, testLog()), NewTransport(libraryOnly(layers["follower"]), nil, testLog())
				defer from.Close()
				defer to.Close()
				sent := make(chan error, 1)
				go func() {
					sent <- from.RequestVote("to", to.LocalAddr(), new(raft.RequestVoteRequest), new(raft.RequestVoteResponse))
					layers[closer].closeAll()
					sent <- send(from, to.LocalAddr())
				}()
				for answers := 0; answers < 2; {
					select {
					case q := <-to.Consumer():
						q.Respond(struct{}{}, nil)
					case err := <-sent:
						if answers++; err != nil {
							t.Errorf("message %d: %v", answers, err)
						}
					}
				}
			})
		}
	}
}

func listenTCP(t *testing.T) tcpLayer {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	return tcpLayer{l}
}
