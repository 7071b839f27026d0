package link

import (
	"context"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// relayTest has agents at the addresses "leader" and "other", and one at "relay" that relays only to the first.
type relayTest struct {
	*testing.T
	*testNet
	client    *Client
	stopRelay func()
	// secured counts the handshakes of client, and accepted those of the relay.
	secured, accepted atomic.Int32
}

func testRelay(t *testing.T, relays bool, test func(*relayTest)) {
	synctest.Test(t, func(t *testing.T) {
		x := &relayTest{T: t, testNet: newTestNet()}
		defer x.serving(t, "leader", &handler{})()
		defer x.serving(t, "other", &handler{})()
		mux := NewMux(x.listen("relay"), "relay", func(conn net.Conn) (net.Conn, error) {
			x.accepted.Add(1)
			return conn, nil
		})
		if relays {
			mux.Relay(func(addr string) bool { return addr == "leader" }, x.dial)
			mux.relay.slots = make(chan struct{}, 2)
		}
		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		running.Go(func() { _ = mux.Run(ctx) })
		running.Go(func() { _ = Serve(ctx, mux.Links(), &handler{}) })
		x.stopRelay = func() { cancel(); running.Wait() }
		defer x.stopRelay()
		x.client = NewClient(WithDetours(x.dial, func(connect DialFunc) DialFunc {
			return func(ctx context.Context, addr string) (net.Conn, error) {
				x.secured.Add(1)
				return connect(ctx, addr)
			}
		}))
		defer x.client.Close()
		test(x)
	})
}

func (x *relayTest) linkTo(addr string) (UpConn, error) {
	conn, _, err := x.client.Dial(x.Context(), Detour(addr, "relay"), hello())
	return conn, err
}

func (x *relayTest) mustLink() UpConn {
	x.Helper()
	conn, err := x.linkTo("leader")
	if err != nil {
		x.Fatal(err)
	}
	return conn
}

func TestDetourCarriesALinkUntilTheRelayStops(t *testing.T) {
	testRelay(t, true, func(x *relayTest) {
		conn := x.mustLink()
		if n := x.secured.Load(); n != 2 {
			x.Errorf("%d handshakes, want one with the relay and one with the leader", n)
		}
		for range 3 {
			time.Sleep(2 * relayIdleMax)
			if err := conn.Send([]*Up{large(1 << 20)}); err != nil {
				x.Fatal(err)
			}
		}
		began := time.Now()
		x.stopRelay()
		if _, err := conn.Recv(); err == nil || time.Since(began) > 0 {
			x.Errorf("after %v, Recv returned %v", time.Since(began), err)
		}
	})
}

func TestRelayRefusesOtherAddresses(t *testing.T) {
	testRelay(t, true, func(x *relayTest) {
		for _, addr := range []string{"other", "relay"} {
			if _, err := x.linkTo(addr); err == nil {
				x.Errorf("got a link to %s", addr)
			}
		}
	})
}

// Such an agent takes the connection for gRPC.
func TestAgentThatDoesNotRelay(t *testing.T) {
	testRelay(t, false, func(x *relayTest) {
		if _, err := x.linkTo("leader"); err == nil {
			x.Error("got a link")
		}
	})
}

func TestRelayedConnectionsAreLimited(t *testing.T) {
	testRelay(t, true, func(x *relayTest) {
		first, _ := x.mustLink(), x.mustLink()
		if _, err := x.linkTo("leader"); err == nil {
			x.Fatal("got a third link")
		}
		first.Close()
		synctest.Wait()
		x.mustLink()
	})
}

func TestRelayClosesSilentConnections(t *testing.T) {
	testRelay(t, true, func(x *relayTest) {
		mute := x.listen("leader")
		go func() { _, _ = mute.Accept() }()
		for sent, want := range map[string]time.Duration{string(relayProtocol): helloTimeout, string(preamble(relayProtocol, "leader")): relayIdleMax} {
			conn, _ := x.dial(x.Context(), "relay")
			began := time.Now()
			_, _ = io.WriteString(conn, sent)
			if _, _ = io.ReadAll(conn); time.Since(began) != want {
				x.Errorf("after %q, it was closed in %v, want %v", sent, time.Since(began), want)
			}
		}
	})
}

func TestOnlyQuestionsRetryADetour(t *testing.T) {
	testRelay(t, true, func(x *relayTest) {
		for range 30 {
			_, _ = x.client.Ask(x.Context(), Detour("other", "relay"), question())
			time.Sleep(retryDetourEvery / 10)
		}
		if time.Sleep(idleTimeout / 2); x.accepted.Load() != 3 {
			x.Errorf("the relay got %d connections, want 3", x.accepted.Load())
		}
	})
}
