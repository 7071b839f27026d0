package hraft

import (
	"errors"
	"io"
	"net"
	"reflect"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// libraryOnly returns streams on which all other servers refuse the connection for appends.
func libraryOnly(library Stream) Streams {
	return Streams{Library: library, Appends: hangsUp{new(pipes).listen("")}}
}

// hangsUp makes connections that the other end has closed.
type hangsUp struct{ net.Listener }

func (hangsUp) Dial(raft.ServerID, string, time.Duration) (net.Conn, error) {
	here, there := net.Pipe()
	return here, there.Close()
}

// counted counts the connections that a stream makes.
type counted struct {
	Stream
	dials atomic.Int32
}

func (c *counted) Dial(server raft.ServerID, addr string, timeout time.Duration) (net.Conn, error) {
	c.dials.Add(1)
	return c.Stream.Dial(server, addr, timeout)
}

// appendsTest has a leader's transport, and the network to a follower at the address "follower".
type appendsTest struct {
	*testing.T
	libraryNet, appendsNet pipes
	library, appends       counted
	leader                 *Transport
}

func testAppends(t *testing.T, test func(*appendsTest)) {
	bubble(t, func(t *testing.T) {
		x := &appendsTest{T: t}
		x.library.Stream, x.appends.Stream = x.libraryNet.listen("leader"), x.appendsNet.listen("leader")
		x.leader = NewTransport(Streams{Library: &x.library, Appends: &x.appends}, nil, testLog())
		defer x.leader.Close()
		test(x)
	})
}

// follower starts the follower's transport. answer stands in for raft's main loop.
func (x *appendsTest) follower(appends Stream, answer func(raft.RPC)) (stop func()) {
	f := NewTransport(Streams{Library: x.libraryNet.listen("follower"), Appends: appends}, nil, testLog())
	stopped := make(chan struct{})
	go func() {
		for {
			select {
			case m := <-f.Consumer():
				answer(m)
			case <-stopped:
				return
			}
		}
	}()
	return func() { _ = f.Close(); close(stopped) }
}

// echo answers with the term of the request.
func echo(m raft.RPC) {
	m.Respond(&raft.AppendEntriesResponse{Term: m.Command.(*raft.AppendEntriesRequest).Term}, nil)
}

func (x *appendsTest) send(q *raft.AppendEntriesRequest) (a raft.AppendEntriesResponse, err error) {
	err = x.leader.AppendEntries("id", "follower", q, &a)
	return a, err
}

// mustSend sends an append to a follower that echoes it, and checks how many connections were made so far.
func (x *appendsTest) mustSend(q *raft.AppendEntriesRequest, appends, library int32) {
	x.Helper()
	if a, err := x.send(q); err != nil || a.Term != q.Term {
		x.Fatalf("the answer to term %d: %+v, %v", q.Term, a, err)
	}
	if a, l := x.appends.dials.Load(), x.library.dials.Load(); a != appends || l != library {
		x.Fatalf("%d connections for appends and %d of the library, want %d and %d", a, l, appends, library)
	}
}

func TestAppendsUseOneConnectionOfTheirOwn(t *testing.T) {
	testAppends(t, func(x *appendsTest) {
		var got []any
		defer x.follower(x.appendsNet.listen("follower"), func(m raft.RPC) { got = append(got, m.Command); echo(m) })()
		x.mustSend(fullRequest(), 1, 0)
		time.Sleep(time.Hour)
		x.mustSend(&raft.AppendEntriesRequest{Term: 2, RPCHeader: raft.RPCHeader{ID: make([]byte, 100)}}, 1, 0)
		if !reflect.DeepEqual(got[0], fullRequest()) {
			x.Errorf("after the second request, the first one is %+v", got[0])
		}
	})
}

func TestLargeAppendsUseTheLibrary(t *testing.T) {
	testAppends(t, func(x *appendsTest) {
		defer x.follower(x.appendsNet.listen("follower"), echo)()
		x.mustSend(&raft.AppendEntriesRequest{Term: 1, Entries: []*raft.Log{{Data: make([]byte, messageMax)}}}, 1, 1)
		x.mustSend(&raft.AppendEntriesRequest{Term: 2}, 1, 1)
	})
}

func TestAppendsToAnOlderAgent(t *testing.T) {
	for name, says := range map[string]string{"closes": "", "speaks HTTP/2": "\x00\x00\x06\x04\x00\x00\x00\x00\x00\x00\x05\x00\x00\x40\x00"} {
		t.Run(name, func(t *testing.T) {
			testAppends(t, func(x *appendsTest) {
				old := x.appendsNet.listen("follower")
				go func() {
					if conn, err := old.Accept(); err == nil {
						_, _ = io.WriteString(conn, says)
						_ = conn.Close()
					}
				}()
				stop := x.follower(new(pipes).listen(""), echo)
				x.mustSend(&raft.AppendEntriesRequest{Term: 1}, 1, 1)
				time.Sleep(askAgainAfter - time.Nanosecond)
				x.mustSend(&raft.AppendEntriesRequest{Term: 2}, 1, 1)

				stop() // it is upgraded
				defer x.follower(x.appendsNet.listen("follower"), echo)()
				time.Sleep(time.Nanosecond)
				x.mustSend(&raft.AppendEntriesRequest{Term: 3}, 2, 1)
			})
		})
	}
}

func TestAppendToAServerThatRestarted(t *testing.T) {
	to, from := listenTCP(t), listenTCP(t)
	kept := &keptLayer{tcpLayer: to}
	follower := NewTransport(Streams{Library: listenTCP(t), Appends: kept}, nil, testLog())
	defer follower.Close()
	leader := NewTransport(Streams{Library: hangsUp{listenTCP(t)}, Appends: from}, nil, testLog())
	defer leader.Close()
	for range 2 {
		sent := make(chan error, 1)
		go func() {
			sent <- leader.AppendEntries("id", raft.ServerAddress(to.Addr().String()), fullRequest(), new(raft.AppendEntriesResponse))
		}()
		select {
		case m := <-follower.Consumer():
			echo(m)
		case err := <-sent:
			t.Fatalf("the append was lost: %v", err)
		}
		if err := <-sent; err != nil {
			t.Fatal(err)
		}
		kept.closeAll()
	}
}

// A follower that is too slow still answers. If the leader took this answer for that of its next
// append, it would count the follower for entries that it does not have.
func TestLateAnswerCountsForNoOtherAppend(t *testing.T) {
	testAppends(t, func(x *appendsTest) {
		slow := true
		defer x.follower(x.appendsNet.listen("follower"), func(m raft.RPC) {
			if slow {
				time.Sleep(messageTimeout + time.Second)
			}
			slow = false
			echo(m)
		})()
		began := time.Now()
		if a, err := x.send(&raft.AppendEntriesRequest{Term: 1}); err == nil || time.Since(began) != messageTimeout {
			x.Errorf("%+v, %v after %v", a, err, time.Since(began))
		}
		x.mustSend(&raft.AppendEntriesRequest{Term: 2}, 2, 0)
	})
}

func TestSilentServerCostsOneTimeout(t *testing.T) {
	testAppends(t, func(x *appendsTest) {
		frozen := x.appendsNet.listen("follower")
		go func() { _, _ = frozen.Accept() }()
		began := time.Now()
		if _, err := x.send(fullRequest()); err == nil || time.Since(began) != messageTimeout || x.library.dials.Load() > 0 {
			x.Errorf("%v after %v", err, time.Since(began))
		}
	})
}

func TestRaftsErrorReachesTheLeader(t *testing.T) {
	testAppends(t, func(x *appendsTest) {
		defer x.follower(x.appendsNet.listen("follower"), func(m raft.RPC) { m.Respond(nil, raft.ErrUnsupportedProtocol) })()
		if a, err := x.send(fullRequest()); err == nil || err.Error() != raft.ErrUnsupportedProtocol.Error() || a.Success {
			x.Errorf("%+v, %v", a, err)
		}
	})
}

func TestMalformedAppendEndsItsConnection(t *testing.T) {
	testAppends(t, func(x *appendsTest) {
		defer x.follower(x.appendsNet.listen("follower"), func(m raft.RPC) { x.Errorf("raft got %+v", m.Command) })()
		c, err := x.leader.appends.dial(serverAt("id", "follower"))
		if err != nil {
			x.Fatal(err)
		}
		m, _ := putRequest(nil, fullRequest())
		_, _ = c.Write(endMessage(m[:len(m)-1]))
		if _, err := readMessage(c.answers); !errors.Is(err, io.EOF) {
			x.Errorf("the connection: %v", err)
		}
	})
}

// When raft is shut down, it takes no more messages, and may leave one unanswered.
func TestCloseEndsAppendsThatWait(t *testing.T) {
	testAppends(t, func(x *appendsTest) {
		never := make(chan struct{})
		defer close(never)
		stop := x.follower(x.appendsNet.listen("follower"), func(raft.RPC) { <-never })
		sent := make(chan error)
		for range 2 {
			go func() { _, err := x.send(fullRequest()); sent <- err }()
		}
		synctest.Wait()
		stop()
		if first, second := <-sent, <-sent; first == nil || second == nil {
			x.Errorf("%v, %v", first, second)
		}
	})
}
