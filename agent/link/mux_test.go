package link

import (
	"context"
	"errors"
	"io"
	"net"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlock/raftlock/internal/handshakelimit"
)

// muxed runs a Mux at address "a" of n. stop ends the Mux and waits until it has ended.
func (n *testNet) muxed(t *testing.T) (m *Mux, stop func()) {
	m = NewMux(n.listen("a"), "s", nil)
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() {
		defer close(done)
		if err := m.Run(ctx); err != nil {
			t.Errorf("Run: %v", err)
		}
	}()
	return m, sync.OnceFunc(func() {
		cancel()
		<-done
	})
}

func closedByPeer(conn net.Conn) bool {
	_ = conn.SetReadDeadline(time.Now().Add(time.Hour))
	_, err := conn.Read(make([]byte, 1))
	var late net.Error
	return err != nil && !(errors.As(err, &late) && late.Timeout())
}

// TestMuxServesBoth: the Mux serves Raft and gRPC while a silent connection waits to be
// closed.
func TestMuxServesBoth(t *testing.T) {
	bubble(t, func(t *testing.T, n *testNet, c *Client) {
		m, stop := n.muxed(t)
		defer stop()
		silent, err := n.dial(t.Context(), "a")
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithCancel(t.Context())
		var served sync.WaitGroup
		served.Go(func() {
			if err := Serve(ctx, m.Links(), &handler{}); err != nil {
				t.Error(err)
			}
		})
		half := m.Raft(RaftLibrary)
		served.Go(func() {
			for {
				conn, err := half.Accept()
				if err != nil {
					return
				}
				_, _ = io.Copy(conn, conn)
				_ = conn.Close()
			}
		})
		began := time.Now()
		if _, err := c.Ask(t.Context(), "a", question()); err != nil {
			t.Error(err)
		}
		raft, err := DialRaft(t.Context(), n.dial, RaftLibrary, "a", "s")
		if err != nil {
			t.Fatal(err)
		}
		echo := make([]byte, 5)
		if _, err := raft.Write([]byte("hello")); err != nil {
			t.Error(err)
		}
		if _, err := io.ReadFull(raft, echo); err != nil || string(echo) != "hello" {
			t.Errorf("%q, %v", echo, err)
		}
		if time.Since(began) != 0 {
			t.Error("the silent one was waited for")
		}
		if !closedByPeer(silent) || time.Since(began) != helloTimeout {
			t.Errorf("the silent one is there after %v", time.Since(began))
		}
		// A connection that was sorted has no deadline any more.
		time.Sleep(10 * helloTimeout)
		if _, err := raft.Write([]byte("again")); err != nil {
			t.Error(err)
		}
		if _, err := io.ReadFull(raft, echo); err != nil || string(echo) != "again" {
			t.Errorf("%q, %v", echo, err)
		}
		_ = raft.Close()
		if half.Addr() != m.Links().Addr() {
			t.Error("two addresses")
		}
		cancel()
		stop()
		served.Wait()
	})
}

// TestMuxCrowd: if silent connections have all slots, the oldest one is closed once it is stalled, and a
// connection that sends its first bytes is served.
func TestMuxCrowd(t *testing.T) {
	bubble(t, func(t *testing.T, n *testNet, _ *Client) {
		const slots = 8
		m := NewMux(n.listen("a"), "s", nil)
		m.UseGate(handshakelimit.NewGate(4*slots, nil))
		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		running.Go(func() { _ = m.Run(ctx) })
		defer running.Wait()
		defer cancel()
		half := m.Raft(RaftLibrary)
		began := time.Now()
		var crowd []net.Conn
		for range slots {
			conn, err := n.dial(t.Context(), "a")
			if err != nil {
				t.Fatal(err)
			}
			crowd = append(crowd, conn)
			time.Sleep(time.Millisecond)
		}
		if _, err := DialRaft(t.Context(), n.dial, RaftLibrary, "a", "s"); err != nil {
			t.Fatal(err)
		}
		conn, err := half.Accept()
		if err != nil {
			t.Fatal(err)
		}
		if !closedByPeer(crowd[0]) || time.Since(began) > time.Second {
			t.Errorf("the oldest went after %v", time.Since(began))
		}
		if !closedByPeer(crowd[1]) || time.Since(began) != helloTimeout+time.Millisecond {
			t.Errorf("the next went after %v", time.Since(began))
		}
		_ = conn.Close()
	})
}

// password marks a connection that was secured by askPassword.
type password struct {
	net.Conn
	closed *atomic.Int32 // nil: not counted
}

func (p *password) Close() error {
	if p.closed != nil {
		p.closed.Add(1)
	}
	return p.Conn.Close()
}

// askPassword is a simple way to secure a connection: its first byte has to be right.
func askPassword(conn net.Conn) (net.Conn, error) {
	var said [1]byte
	if _, err := io.ReadFull(conn, said[:]); err != nil {
		return nil, err
	}
	if said[0] != '!' {
		return nil, errors.New("wrong password")
	}
	return &password{Conn: conn}, nil
}

// TestMuxSecures: nothing reaches Raft or gRPC from a connection that was not secured. If
// the other side takes too long to prove who it is, its connection is closed.
func TestMuxSecures(t *testing.T) {
	bubble(t, func(t *testing.T, n *testNet, _ *Client) {
		m := NewMux(n.listen("a"), "s", askPassword)
		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		running.Go(func() { _ = m.Run(ctx) })
		defer running.Wait()
		defer cancel()
		half := m.Raft(RaftLibrary)
		dial := func(password string) DialFunc {
			return func(ctx context.Context, addr string) (net.Conn, error) {
				conn, err := n.dial(ctx, addr)
				if err == nil {
					_, err = io.WriteString(conn, password)
				}
				return conn, err
			}
		}
		began := time.Now()
		for _, wrong := range []string{"", "?"} { // without one, the protocol's first byte is wrong
			conn, err := DialRaft(t.Context(), dial(wrong), RaftLibrary, "a", "s")
			early := errors.Is(err, io.ErrClosedPipe) // closed before the dialler had written everything
			if err != nil && !early {
				t.Fatal(err)
			}
			if !early && !closedByPeer(conn) || time.Since(began) != 0 {
				t.Errorf("%q: open after %v", wrong, time.Since(began))
			}
		}
		silent, err := n.dial(t.Context(), "a")
		if err != nil {
			t.Fatal(err)
		}
		if !closedByPeer(silent) || time.Since(began) != helloTimeout {
			t.Errorf("without a proof: open after %v", time.Since(began))
		}
		if _, err := DialRaft(t.Context(), dial("!"), RaftLibrary, "a", "s"); err != nil {
			t.Fatal(err)
		}
		conn, err := half.Accept()
		if err != nil {
			t.Fatal(err)
		}
		if _, secured := conn.(*password); !secured {
			t.Errorf("Raft gets a %T", conn)
		}
		_ = conn.Close()
		links := NewClient(dial("!"))
		defer links.Close()
		running.Go(func() {
			if err := Serve(ctx, m.Links(), &handler{}); err != nil {
				t.Error(err)
			}
		})
		if _, err := links.Ask(t.Context(), "a", question()); err != nil {
			t.Error(err)
		}
	})
}

// TestMuxClosesWhatItSecured: whoever secures connections may remember them until they are
// closed. So the Mux closes the secured connection, also if it is of no use.
func TestMuxClosesWhatItSecured(t *testing.T) {
	bubble(t, func(t *testing.T, n *testNet, _ *Client) {
		var closed atomic.Int32
		m := NewMux(n.listen("a"), "s", func(conn net.Conn) (net.Conn, error) { return &password{conn, &closed}, nil })
		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		running.Go(func() { _ = m.Run(ctx) })
		defer running.Wait()
		defer cancel()
		conn, err := DialRaft(t.Context(), n.dial, RaftLibrary, "a", "other")
		if err != nil {
			t.Fatal(err)
		}
		if !closedByPeer(conn) || closed.Load() != 1 {
			t.Errorf("closed %d times", closed.Load())
		}
	})
}

func TestMuxBacklog(t *testing.T) {
	bubble(t, func(t *testing.T, n *testNet, _ *Client) {
		m, stop := n.muxed(t)
		defer stop()
		half := m.Raft(RaftLibrary)
		var conns []net.Conn
		for range backlogMax + 1 {
			conn, err := DialRaft(t.Context(), n.dial, RaftLibrary, "a", "s")
			if err != nil {
				t.Fatal(err)
			}
			conns = append(conns, conn)
			synctest.Wait()
		}
		if !closedByPeer(conns[backlogMax]) {
			t.Error("the backlog has no bound")
		}
		first, err := half.Accept()
		if err != nil {
			t.Fatal(err)
		}
		_ = first.Close()
		// Closing one half closes the connections that wait in it, and does not affect
		// the other half.
		_ = half.Close()
		_ = half.Close()
		if !closedByPeer(conns[1]) {
			t.Error("one that waited is left")
		}
		if _, err := half.Accept(); !errors.Is(err, net.ErrClosed) {
			t.Errorf("Accept: %v", err)
		}
		late, err := DialRaft(t.Context(), n.dial, RaftLibrary, "a", "s")
		if err != nil {
			t.Fatal(err)
		}
		if !closedByPeer(late) {
			t.Error("accepted by nobody")
		}
		other, err := n.dial(t.Context(), "a")
		if err != nil {
			t.Fatal(err)
		}
		if _, err := other.Write([]byte("PRI * ")); err != nil {
			t.Fatal(err)
		}
		conn, err := m.Links().Accept()
		if err != nil {
			t.Fatal(err)
		}
		got := make([]byte, 6)
		if _, err := io.ReadFull(conn, got); err != nil || string(got) != "PRI * " {
			t.Errorf("%q, %v", got, err)
		}
		_ = conn.Close()
	})
}

// TestMuxRaftAgain: the Raft server can be stopped and started again on one Mux. Its old
// listener ends, and the new one gets the connections.
func TestMuxRaftAgain(t *testing.T) {
	bubble(t, func(t *testing.T, n *testNet, _ *Client) {
		m, stop := n.muxed(t)
		dial := func() net.Conn {
			conn, err := DialRaft(t.Context(), n.dial, RaftLibrary, "a", "s")
			if err != nil {
				t.Fatal(err)
			}
			synctest.Wait()
			return conn
		}
		if !closedByPeer(dial()) {
			t.Error("a connection waits for a server that does not run")
		}
		old := m.Raft(RaftLibrary)
		waits := dial()
		for _, half := range []net.Listener{m.Raft(RaftLibrary), m.Raft(RaftLibrary)} {
			if _, err := old.Accept(); !errors.Is(err, net.ErrClosed) || !closedByPeer(waits) {
				t.Errorf("the old listener: %v", err)
			}
			old = half
		}
		dial()
		conn, err := old.Accept()
		if err != nil {
			t.Fatal(err)
		}
		_ = conn.Close()
		stop()
		if _, err := m.Raft(RaftLibrary).Accept(); !errors.Is(err, net.ErrClosed) {
			t.Errorf("after the end: %v", err)
		}
	})
}

func TestMuxEnds(t *testing.T) {
	bubble(t, func(t *testing.T, n *testNet, _ *Client) {
		m, stop := n.muxed(t)
		silent, err := n.dial(t.Context(), "a")
		if err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		stop()
		if _, err := m.Links().Accept(); !errors.Is(err, net.ErrClosed) {
			t.Errorf("Accept: %v", err)
		}
		if !closedByPeer(silent) {
			t.Error("a connection is still in its handshake")
		}
	})
	broken := brokenListener{err: errors.New("broken")}
	if err := NewMux(&broken, "s", nil).Run(t.Context()); !errors.Is(err, broken.err) {
		t.Errorf("Run: %v", err)
	}
}

// TestAcceptSurvives: an error of accept that is only temporary does not end the Mux.
func TestAcceptSurvives(t *testing.T) {
	for _, passes := range []error{syscall.EMFILE, syscall.ENOMEM, syscall.ENOBUFS, syscall.EHOSTUNREACH} {
		t.Run(passes.Error(), func(t *testing.T) { acceptSurvives(t, passes) })
	}
}

func acceptSurvives(t *testing.T, passes error) {
	synctest.Test(t, func(t *testing.T) {
		broken := brokenListener{err: errors.New("broken"), passing: 12, passes: passes}
		began := time.Now()
		if err := NewMux(&broken, "s", nil).Run(t.Context()); !errors.Is(err, broken.err) {
			t.Errorf("Run: %v", err)
		}
		if d := time.Since(began); d < time.Second || d > 10*time.Second {
			t.Errorf("took %v", d)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if err := NewMux(&brokenListener{passing: 1 << 30, passes: passes}, "s", nil).Run(ctx); err != nil {
			t.Errorf("Run: %v", err)
		}
	})
}

// brokenListener is a listener whose Accept always fails: first with temporary errors, as
// often as passing says, and then with err.
type brokenListener struct {
	passing     int
	passes, err error
}

func (b *brokenListener) Accept() (net.Conn, error) {
	if b.passing--; b.passing >= 0 {
		return nil, &net.OpError{Op: "accept", Err: os.NewSyscallError("accept4", b.passes)}
	}
	return nil, b.err
}
func (b *brokenListener) Close() error   { return nil }
func (b *brokenListener) Addr() net.Addr { return &net.UnixAddr{Name: "broken"} }

func TestDialRaftFails(t *testing.T) {
	bubble(t, func(t *testing.T, n *testNet, _ *Client) {
		if _, err := DialRaft(t.Context(), n.dial, RaftLibrary, "nobody", "s"); !errors.Is(err, errRefusedByNobody) {
			t.Errorf("nobody there: %v", err)
		}
		pipe := func(context.Context, string) (net.Conn, error) {
			near, _ := net.Pipe()
			return near, nil
		}
		began := time.Now()
		if _, err := DialRaft(t.Context(), pipe, RaftLibrary, "deaf", "s"); err == nil || time.Since(began) != helloTimeout {
			t.Errorf("deaf: %v after %v", err, time.Since(began))
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, err := DialRaft(ctx, pipe, RaftLibrary, "deaf", "s"); err == nil || time.Since(began) != helloTimeout+time.Second {
			t.Errorf("deaf, less time: %v after %v", err, time.Since(began))
		}
	})
}

// A Raft connection is closed if it was meant for another server that had this address
// before. Otherwise the answers of this server would be counted for the other one as
// well.
func TestMuxRefusesAnotherServers(t *testing.T) {
	bubble(t, func(t *testing.T, n *testNet, _ *Client) {
		m, stop := n.muxed(t)
		defer stop()
		for _, p := range []Protocol{RaftLibrary, RaftAppends} {
			_ = m.Raft(p) // a server runs, so connections for it would be accepted
			for _, server := range []string{"t", "ss", strings.Repeat("s", 255)} {
				conn, err := DialRaft(t.Context(), n.dial, p, "a", server)
				if err != nil {
					t.Fatal(err)
				}
				if !closedByPeer(conn) {
					t.Errorf("%q for %q: accepted", p, server)
				}
			}
		}
		for _, server := range []string{"", strings.Repeat("s", 256)} {
			if _, err := DialRaft(t.Context(), n.dial, RaftLibrary, "a", server); !errors.Is(err, ErrServerID) {
				t.Errorf("%d bytes: %v", len(server), err)
			}
		}
	})
}
