package hraft

import (
	"errors"
	"net"
	"os"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// forgetful is a stream behind a NAT. Raising forgotten silences all connections that exist.
type forgetful struct {
	Stream
	forgotten atomic.Int32
	// handshake is how long a new connection takes.
	handshake time.Duration
}

func (f *forgetful) Dial(server raft.ServerID, addr string, timeout time.Duration) (net.Conn, error) {
	time.Sleep(min(f.handshake, timeout))
	if f.handshake > timeout {
		return nil, os.ErrDeadlineExceeded
	}
	c, err := f.Stream.Dial(server, addr, timeout)
	return &forgettable{Conn: c, by: f, made: f.forgotten.Load()}, err
}

type forgettable struct {
	net.Conn
	by     *forgetful
	made   int32
	closed atomic.Bool
}

func (c *forgettable) Write(p []byte) (int, error) {
	if c.made != c.by.forgotten.Load() && !c.closed.Load() {
		return len(p), nil
	}
	n, err := c.Conn.Write(p)
	return n, c.asTCP(err)
}

func (c *forgettable) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	return n, c.asTCP(err)
}

func (c *forgettable) SetDeadline(t time.Time) error { return c.asTCP(c.Conn.SetDeadline(t)) }

func (c *forgettable) Close() error {
	c.closed.Store(true)
	return c.Conn.Close()
}

// asTCP replaces the error of a closed pipe with that of a closed socket.
func (c *forgettable) asTCP(err error) error {
	if err != nil && c.closed.Load() {
		return net.ErrClosed
	}
	return err
}

// If the "library alone" half fails, the library has been fixed, and only appends still need the repair.
func TestForgottenConnections(t *testing.T) {
	for name, want := range map[string]time.Duration{"library alone": messageTimeout, "ours": silentAfter} {
		t.Run(name, func(t *testing.T) {
			testAppends(t, func(x *appendsTest) {
				synctest.Wait() // the transport's goroutines have read the streams
				library, appends := &forgetful{Stream: x.library.Stream}, &forgetful{Stream: x.appends.Stream}
				x.library.Stream, x.appends.Stream = library, appends
				defer x.follower(x.appendsNet.listen("follower"), func(m raft.RPC) {
					if _, vote := m.Command.(*raft.RequestVoteRequest); vote {
						m.Respond(new(raft.RequestVoteResponse), nil)
						return
					}
					echo(m)
				})()
				var from raft.Transport = x.leader
				if name == "library alone" {
					alone := raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{
						Stream: libraryStream{library}, MaxPool: connectionsMax, Timeout: messageTimeout, Logger: newLogger(testLog()),
					})
					defer func() { _ = alone.Close() }()
					from = alone
				}
				both := func() (time.Duration, error) {
					began := time.Now()
					err := from.AppendEntries("id", "follower", &raft.AppendEntriesRequest{Term: 1}, new(raft.AppendEntriesResponse))
					if err == nil {
						err = from.RequestVote("id", "follower", &raft.RequestVoteRequest{Term: 1}, new(raft.RequestVoteResponse))
					}
					return time.Since(began), err
				}
				if _, err := both(); err != nil {
					x.Fatal(err)
				}
				time.Sleep(time.Second)
				library.forgotten.Add(1)
				appends.forgotten.Add(1)
				if took, err := both(); took != want || name == "ours" && err != nil {
					x.Errorf("an append and a vote took %v, want %v: %v", took, want, err)
				}
			})
		})
	}
}

// A NAT forgets the spares to a server on another continent.
func TestForgottenSpares(t *testing.T) {
	const trip = 300 * time.Millisecond
	for name, c := range map[string]struct {
		asked, deposed bool
		most           time.Duration
		want           error
	}{
		"an append finds out":         {most: 7 * trip},
		"a question has found out":    {asked: true},
		"the leader has stepped down": {deposed: true, most: 7 * trip, want: raft.ErrLeadershipLost},
	} {
		testAppends(t, func(x *appendsTest) {
			synctest.Wait() // the transport's goroutines have read the streams
			library := &forgetful{Stream: x.library.Stream, handshake: handshakeTrips * trip}
			appends := &forgetful{Stream: x.appends.Stream, handshake: handshakeTrips * trip}
			x.library.Stream, x.appends.Stream = library, appends
			x.leader.SetSender(Sender{
				TripTo:  func(raft.ServerID) time.Duration { return trip },
				Deposed: func(uint64) bool { return c.deposed },
			})
			defer x.follower(x.appendsNet.listen("follower"), echo)()
			x.leader.KeepSpares("id", "follower")
			time.Sleep(time.Second)
			library.forgotten.Add(1)
			appends.forgotten.Add(1)
			if c.asked {
				ended := x.leader.WatchQuestion("id", "follower")
				time.Sleep(2 * time.Second)
				ended()
			}
			began := time.Now()
			_, err := x.send(&raft.AppendEntriesRequest{Term: 1})
			if took := time.Since(began); took > c.most || !errors.Is(err, c.want) {
				x.Errorf("%s: got %v after %v, want %v within %v", name, err, took, c.want, c.most)
			}
		})
	}
}

// A server that answers slowly gets every message through, and few handshakes. If it is slow at these too,
// it keeps its connection.
func TestSlowServerGetsFewConnections(t *testing.T) {
	for handshake, most := range map[time.Duration]int32{0: 7, time.Second: 1} {
		testAppends(t, func(x *appendsTest) {
			synctest.Wait() // the transport's goroutines have read the streams
			x.library.Stream = &forgetful{Stream: x.library.Stream, handshake: handshake}
			x.appends.Stream = &forgetful{Stream: x.appends.Stream}
			defer x.follower(x.appendsNet.listen("follower"), func(m raft.RPC) {
				time.Sleep(time.Second)
				echo(m)
			})()
			for began := time.Now(); time.Since(began) < time.Minute; {
				if _, err := x.send(&raft.AppendEntriesRequest{Term: 1}); err != nil {
					x.Fatal(err)
				}
			}
			if kept, tried := x.appends.dials.Load(), x.library.dials.Load(); kept > most || tried > int32(time.Minute/tryEvery) {
				x.Errorf("with handshakes of %v: %d connections for appends, and %d tries", handshake, kept, tried)
			}
		})
	}
}

func TestConnectionsToPastServersAreClosed(t *testing.T) {
	testAppends(t, func(x *appendsTest) {
		defer x.follower(x.appendsNet.listen("follower"), echo)()
		for _, id := range []raft.ServerID{"first", "second", "third"} {
			time.Sleep(unusedMax + time.Second)
			if err := x.leader.AppendEntries(id, "follower", &raft.AppendEntriesRequest{Term: 1}, new(raft.AppendEntriesResponse)); err != nil {
				x.Fatal(err)
			}
		}
		if open := len(x.leader.conns.open); open != 1 {
			x.Errorf("%d connections are open", open)
		}
	})
}
