package link

import (
	"context"
	"errors"
	"fmt"
	"net"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/raftlock/raftlock/agent/link/linkpb"
	"github.com/raftlock/raftlock/internal/sleep"
	"github.com/raftlock/raftlock/tests/helpers/needs"
)

func hang(ctx context.Context, _ *linkpb.Question) (*linkpb.Answer, error) {
	<-ctx.Done()
	return nil, ctx.Err()
}

func TestAsk(t *testing.T) {
	for name, c := range map[string]struct {
		addr string
		q    *linkpb.Question
		do   func(cancel func(), c *Client)
		want error
		took time.Duration
	}{
		"answered":        {"a", question(), nil, nil, 0},
		"nothing asked":   {"a", &linkpb.Question{}, nil, ErrInvalid, 0},
		"handler's error": {"sick", question(), nil, nil, 0},
		"no answer":       {"hung", question(), nil, context.DeadlineExceeded, 3 * time.Second},
		"cancelled":       {"hung", question(), func(cancel func(), _ *Client) { cancel() }, context.Canceled, time.Second},
		"closed":          {"hung", question(), func(_ func(), c *Client) { c.Close() }, ErrClosed, time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T, n *testNet, client *Client) {
				defer n.serving(t, "a", &handler{})()
				defer n.serving(t, "hung", &handler{answer: hang})()
				defer n.serving(t, "sick", &handler{answer: func(context.Context, *linkpb.Question) (*linkpb.Answer, error) {
					return nil, errors.New("sick")
				}})()
				ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
				defer cancel()
				if c.do != nil {
					time.AfterFunc(time.Second, func() { c.do(cancel, client) })
				}
				began := time.Now()
				a, err := client.Ask(ctx, c.addr, c.q)
				if time.Since(began) != c.took {
					t.Errorf("took %v", time.Since(began))
				}
				switch {
				case name == "answered" && (err != nil || a.ServerId != "server" || a.GetTerm().Term != 3):
					t.Errorf("got %v, %v", a, err)
				case name == "handler's error" && status.Code(err) != codes.Internal:
					t.Errorf("got %v, %v", a, err)
				case c.want != nil && !errors.Is(err, c.want):
					t.Errorf("got %v, %v", a, err)
				}
			})
		})
	}
}

// TestAskAgain: an address cannot be reached for an hour, and is asked all the time. When
// it is back, it must answer within half a second.
func TestAskAgain(t *testing.T) {
	needs.Slow(t)
	bubble(t, func(t *testing.T, n *testNet, c *Client) {
		stop := n.serving(t, "a", &handler{})
		if _, err := c.Ask(t.Context(), "a", question()); err != nil {
			t.Fatal(err)
		}
		stop()
		for range 3600 {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			if _, err := c.Ask(ctx, "a", question()); err == nil {
				t.Error("an answer from nobody")
			}
			cancel()
			time.Sleep(time.Second)
		}
		defer n.serving(t, "a", &handler{})()
		began := time.Now()
		for {
			_, err := c.Ask(t.Context(), "a", question())
			if err == nil {
				break
			}
			time.Sleep(10 * time.Millisecond)
		}
		if d := time.Since(began); d > 500*time.Millisecond {
			t.Errorf("took %v", d)
		}
	})
}

// TestAskPastDeadConnection: a connection is dead, but neither end was told. This may
// cost one question. It must not cost all questions until TCP or keepalive gives the
// connection up.
func TestAskPastDeadConnection(t *testing.T) {
	bubble(t, func(t *testing.T, n *testNet, c *Client) {
		defer n.serving(t, "a", &handler{})()
		ask := func() error {
			ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
			defer cancel()
			_, err := c.Ask(ctx, "a", question())
			return err
		}
		if err := ask(); err != nil {
			t.Fatal(err)
		}
		synctest.Wait() // gRPC can answer a call just before it reports the connection as ready
		n.cut()
		if err := ask(); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("asked nobody: %v", err)
		}
		if err := ask(); err != nil {
			t.Errorf("asked anew: %v", err)
		}
		n.cut()
		began := time.Now()
		for ask() != nil {
		}
		if took := time.Since(began); took < replaceEvery || took > replaceEvery+time.Second {
			t.Errorf("the second connection was replaced after %v", took)
		}
	})
}

// A ping travels on the link's own connection, so it stays unanswered if only that one is dead.
func TestPing(t *testing.T) {
	bubble(t, func(t *testing.T, n *testNet, c *Client) {
		defer n.serving(t, "a", &handler{})()
		conn, _, err := c.Dial(t.Context(), "a", hello())
		if err != nil {
			t.Fatal(err)
		}
		answered := func() bool {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			began := time.Now()
			conn.Ping(ctx)
			return time.Since(began) == 0
		}
		if !answered() {
			t.Error("no answer on a sound connection")
		}
		n.cut()
		if answered() {
			t.Error("an answer on a dead connection")
		}
	})
}

// A peer that is too busy to answer must not get a new connection, with its TLS handshake, for each
// question. Nor may a slow handshake be abandoned and repeated.
func TestBusyPeerGetsFewHandshakes(t *testing.T) {
	for _, handshake := range []time.Duration{0, 3 * time.Second} {
		bubble(t, func(t *testing.T, n *testNet, _ *Client) {
			defer n.serving(t, "a", &handler{answer: hang})()
			var handshakes atomic.Int32
			c := NewClient(func(ctx context.Context, addr string) (net.Conn, error) {
				handshakes.Add(1)
				select {
				case <-time.After(handshake):
					return n.dial(ctx, addr)
				case <-ctx.Done():
					return nil, ctx.Err()
				}
			})
			defer c.Close()
			for began := time.Now(); time.Since(began) < time.Minute; time.Sleep(100 * time.Millisecond) {
				ctx, cancel := context.WithTimeout(t.Context(), 250*time.Millisecond)
				_, _ = c.Ask(ctx, "a", question())
				cancel()
			}
			if got := handshakes.Load(); got > 12 {
				t.Errorf("%d handshakes of %v in a minute", got, handshake)
			}
		})
	}
}

// TestAskIdle: if an address was not asked for a while, its connection is closed. The
// next question connects again.
func TestAskIdle(t *testing.T) {
	bubble(t, func(t *testing.T, n *testNet, c *Client) {
		defer n.serving(t, "a", &handler{})()
		for range 3 {
			if _, err := c.Ask(t.Context(), "a", question()); err != nil {
				t.Fatal(err)
			}
			time.Sleep(3 * idleTimeout)
		}
		n.mu.Lock()
		defer n.mu.Unlock()
		if n.dials != 3 {
			t.Errorf("dialled %d times", n.dials)
		}
	})
}

// Agents come and go, and each is asked once. Nothing is kept for them, whether they answered or not.
func TestAskKeepsNothingForPastAddresses(t *testing.T) {
	bubble(t, func(t *testing.T, n *testNet, c *Client) {
		for i := range 20 {
			stop := n.serving(t, fmt.Sprint(i), &handler{})
			_, _ = c.Ask(t.Context(), fmt.Sprint(i), question())
			_, _ = c.Ask(t.Context(), fmt.Sprint("nobody", i), question())
			stop()
		}
		time.Sleep(idleTimeout + time.Second)
		stacks := make([]byte, 1<<20)
		if left := strings.Count(string(stacks[:runtime.Stack(stacks, true)]), "created by google.golang.org/grpc"); left > 0 {
			t.Errorf("%d goroutines of gRPC are left", left)
		}
	})
}

func TestAskManyAtOnce(t *testing.T) {
	bubble(t, func(t *testing.T, n *testNet, c *Client) {
		for i := range 5 {
			defer n.serving(t, fmt.Sprint(i), &handler{answer: func(_ context.Context, q *linkpb.Question) (*linkpb.Answer, error) {
				time.Sleep(50 * time.Millisecond)
				return &linkpb.Answer{Agent: q.From}, nil
			}})()
		}
		var all sync.WaitGroup
		for i := range 2000 {
			all.Go(func() {
				q := question()
				q.From = fmt.Sprint(i)
				a, err := c.Ask(t.Context(), fmt.Sprint(i%5), q)
				if err != nil || a.Agent != q.From {
					t.Errorf("%v, %v", a, err)
				}
			})
		}
		all.Wait()
		n.mu.Lock()
		defer n.mu.Unlock()
		if n.dials != 5 {
			t.Errorf("dialled %d times", n.dials)
		}
	})
}

// TestAskManyAddresses: connections are kept for at most peersMax addresses, and a
// question that is under way never loses its connection.
func TestAskManyAddresses(t *testing.T) {
	bubble(t, func(t *testing.T, n *testNet, c *Client) {
		release := make(chan struct{})
		h := &handler{answer: func(context.Context, *linkpb.Question) (*linkpb.Answer, error) {
			<-release
			return &linkpb.Answer{}, nil
		}}
		var all sync.WaitGroup
		for i := range peersMax {
			defer n.serving(t, fmt.Sprint(i), h)()
			all.Go(func() {
				if _, err := c.Ask(t.Context(), fmt.Sprint(i), question()); err != nil {
					t.Error(err)
				}
			})
		}
		synctest.Wait()
		defer n.serving(t, "one more", &handler{})()
		if _, err := c.Ask(t.Context(), "one more", question()); !errors.Is(err, ErrBusy) {
			t.Errorf("got %v", err)
		}
		close(release)
		all.Wait()
		if _, err := c.Ask(t.Context(), "one more", question()); err != nil {
			t.Error(err)
		}
		if known, _ := c.peers.kept(); known != peersMax {
			t.Errorf("%d peers are known", known)
		}
	})
}

// TestRetiredPeerIsClosedByTheLast: one question times out, so the connection is retired.
// A slow question that still uses the connection must keep it until its answer comes.
func TestRetiredPeerIsClosedByTheLast(t *testing.T) {
	bubble(t, func(t *testing.T, n *testNet, c *Client) {
		defer n.serving(t, "a", &handler{answer: func(ctx context.Context, q *linkpb.Question) (*linkpb.Answer, error) {
			if q.From == "slow" {
				time.Sleep(2 * replaceEvery)
				return &linkpb.Answer{}, nil
			}
			return hang(ctx, q)
		}})()
		var all sync.WaitGroup
		all.Go(func() {
			if _, err := c.Ask(t.Context(), "a", &linkpb.Question{From: "slow", Question: question().Question}); err != nil {
				t.Error(err)
			}
		})
		time.Sleep(time.Millisecond) // until the connection is established
		ctx, cancel := context.WithTimeout(t.Context(), replaceEvery+time.Second)
		defer cancel()
		if _, err := c.Ask(ctx, "a", question()); !errors.Is(err, context.DeadlineExceeded) {
			t.Error(err)
		}
		if known, retired := c.peers.kept(); retired != 1 || known != 0 {
			t.Error("it is not retired")
		}
		all.Wait()
		time.Sleep(pingTimeout) // restoreIfAlive asks too
		if _, retired := c.peers.kept(); retired != 0 {
			t.Error("it is still there")
		}
	})
}

// A queue fills, so that one answer is late, and a new connection takes much longer still.
func TestLateConnectionIsUsedAgain(t *testing.T) {
	bubble(t, func(t *testing.T, n *testNet, _ *Client) {
		const trip = time.Second
		defer n.serving(t, "a", &handler{answer: func(context.Context, *linkpb.Question) (*linkpb.Answer, error) {
			time.Sleep(trip)
			return &linkpb.Answer{}, nil
		}})()
		c := NewClient(func(ctx context.Context, addr string) (net.Conn, error) {
			sleep.For(ctx, 3*trip)
			return n.dial(ctx, addr)
		})
		defer c.Close()
		for i, step := range []struct {
			timeout  time.Duration
			answered bool
		}{{time.Minute, true}, {trip / 2, false}, {trip * 3 / 2, false}, {trip * 3 / 2, true}, {trip / 2, false}, {trip * 3 / 2, true}} {
			ctx, cancel := context.WithTimeout(t.Context(), step.timeout)
			if _, err := c.Ask(ctx, "a", question()); (err == nil) != step.answered {
				t.Errorf("question %d: %v", i, err)
			}
			cancel()
		}
		if known, retired := c.peers.kept(); known != 1 || retired != 0 {
			t.Errorf("the pool has %d connections, and %d retired ones", known, retired)
		}
	})
}

func (ps *peers) kept() (known, retired int) {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	return len(ps.known), len(ps.retired)
}

func TestOnlyQuestionsRedialAfterARefusal(t *testing.T) {
	bubble(t, func(t *testing.T, n *testNet, client *Client) {
		dialsAfter := func(d time.Duration) int {
			time.Sleep(d)
			n.mu.Lock()
			defer n.mu.Unlock()
			return n.dials
		}
		for range 10 {
			if _, err := client.Ask(t.Context(), "a", question()); err == nil {
				t.Fatal("nobody has answered")
			}
		}
		if dials := dialsAfter(idleTimeout / 2); dials != 1 {
			t.Errorf("%d dials for ten questions in a row", dials)
		}
		defer n.serving(t, "a", &handler{})()
		if dials := dialsAfter(time.Second); dials != 1 {
			t.Errorf("%d dials after the server's return", dials)
		}
		if _, err := client.Ask(t.Context(), "a", question()); err != nil {
			t.Errorf("the first question after the server's return: %v", err)
		}
	})
}

// A host refuses connections if no agent runs there. If one does, it may be too busy to
// accept them, and that is no refusal.
func TestConnect(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = l.Close() }()
	c := NewClient(func(ctx context.Context, addr string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "tcp", addr)
	})
	defer c.Close()
	if err := c.Connect(t.Context(), l.Addr().String()); err != nil {
		t.Errorf("a connection that nobody accepts yet: %v", err)
	}
	busy := NewClient(func(context.Context, string) (net.Conn, error) {
		return nil, &net.OpError{Op: "read", Err: context.DeadlineExceeded}
	})
	defer busy.Close()
	if err := busy.Connect(t.Context(), l.Addr().String()); err != nil {
		t.Errorf("a handshake that takes too long: %v", err)
	}
	_ = l.Close()
	if !errors.Is(c.Connect(t.Context(), l.Addr().String()), syscall.ECONNREFUSED) {
		t.Error("a connection to nobody was not refused")
	}
}
