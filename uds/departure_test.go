package uds

import (
	"bufio"
	"context"
	"io"
	"net"
	"net/http"
	"sync/atomic"
	"testing"
	"time"
)

// departures is a server that hands the Departure of each request to the test.
type departures struct {
	*Server
	t        *testing.T
	position atomic.Uint64
	requests chan func() (uint64, bool)
}

// startDepartures serves l, or a new socket if that is nil. HTTP requests are answered at once, except
// those for /wait.
func startDepartures(t *testing.T, l net.Listener) *departures {
	d := &departures{t: t, requests: make(chan func() (uint64, bool), 1)}
	d.position.Store(1)
	d.Server, _ = start(t, Config{
		Listener: l, Position: d.position.Load,
		HTTP: http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			if r.URL.Path == "/wait" {
				d.requests <- Departure(r.Context())
				<-t.Context().Done()
			}
		}),
		Register: probe(func(ctx context.Context) error {
			d.requests <- Departure(ctx)
			<-t.Context().Done()
			return nil
		}).register,
	})
	return d
}

const waitRequest = "GET /wait HTTP/1.1\r\nHost: x\r\n\r\n"

// answered makes a request at a position, and waits for its answer.
func (d *departures) answered(c net.Conn, position uint64) {
	d.t.Helper()
	d.position.Store(position)
	_, _ = io.WriteString(c, "GET / HTTP/1.1\r\nHost: x\r\n\r\n")
	r, err := http.ReadResponse(bufio.NewReader(c), nil)
	if err != nil {
		d.t.Fatal(err)
	}
	_ = r.Body.Close()
}

func TestDepartureOfAnHTTPCaller(t *testing.T) {
	d := startDepartures(t, nil)
	other := dialRaw(t, d.Server)
	d.answered(other, 5)
	c := dialRaw(t, d.Server)
	_, _ = io.WriteString(c, waitRequest)
	_ = c.CloseWrite()
	departure := <-d.requests
	if after, gone := departure(); gone || after != 5 {
		t.Errorf("a caller that still reads: gone %v, after %d; want false, 5", gone, after)
	}

	d.position.Store(7)
	for late := time.Now().Add(patience); ; time.Sleep(10 * time.Millisecond) {
		if after, _ := departure(); after == 7 {
			break
		}
		if time.Now().After(late) {
			t.Fatal("the bound of an idle connection does not advance")
		}
	}

	_ = c.Close()
	d.answered(other, 9)
	d.arrivals.mark()
	if after, gone := departure(); !gone || after != 7 {
		t.Errorf("a caller that has hung up: gone %v, after %d; want true, 7", gone, after)
	}
}

// A connection that waits in the backlog may be older than anything that the server knows.
func TestDepartureFromTheBacklog(t *testing.T) {
	path, listener := handedIn(t)
	c, err := net.Dial("unix", path)
	if err != nil {
		t.Fatal(err)
	}
	_, _ = io.WriteString(c, waitRequest)
	_ = c.Close()
	departure := <-startDepartures(t, listener()).requests
	if after, gone := departure(); !gone || after != 0 {
		t.Errorf("gone %v, after %d; want true, 0", gone, after)
	}
}

func TestDepartureOfACancelledCall(t *testing.T) {
	d := startDepartures(t, nil)
	d.answered(dialRaw(t, d.Server), 5)
	conn := dial(t, d.Server)
	ctx, cancel := context.WithCancel(t.Context())
	stream := call(ctx, t, conn)
	departure := <-d.requests
	if _, gone := departure(); gone {
		t.Error("a caller that waits has gone")
	}
	cancel()
	_ = stream.RecvMsg(nil) // as a unary call does before it returns
	d.position.Store(9)
	call(t.Context(), t, conn)
	d.arrivals.mark()
	if after, gone := departure(); !gone || after != 5 {
		t.Errorf("when the next call has begun: gone %v, after %d; want true, 5", gone, after)
	}
}

// An answer on one connection of a pool advances the bounds of the others, whatever they will speak.
func TestDepartureFromAPool(t *testing.T) {
	d := startDepartures(t, nil)
	used, unused, forGRPC, other := dialRaw(t, d.Server), dialRaw(t, d.Server), dial(t, d.Server), dialRaw(t, d.Server)
	d.answered(used, 3)
	call(t.Context(), t, forGRPC)
	<-d.requests
	d.answered(other, 5)
	for name, c := range map[string]net.Conn{"used": used, "unused": unused} {
		_, _ = io.WriteString(c, waitRequest)
		_ = c.Close()
		if after, gone := (<-d.requests)(); !gone || after != 5 {
			t.Errorf("%s connection: gone %v, after %d; want true, 5", name, gone, after)
		}
	}
	call(t.Context(), t, forGRPC)
	if after, _ := (<-d.requests)(); after != 5 {
		t.Errorf("gRPC call: after %d, want 5", after)
	}
}
