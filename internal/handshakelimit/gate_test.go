package handshakelimit

import (
	"context"
	"errors"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

const (
	// diallerTimeout is when a dialler gives up, and when a port closes an unfinished handshake.
	diallerTimeout = 5 * time.Second
	// kernelQueue is Linux's default of net.core.somaxconn.
	kernelQueue = 4096
	roundTrip   = 250 * time.Millisecond
)

// port is a server behind a Gate, on virtual time. Its handshake is a hello, an answer that takes CPU time, and
// a proof. Then it sends a welcome.
type port struct {
	ctx     context.Context
	gate    *Gate
	queue   chan net.Conn
	cost    time.Duration // of an answer
	cpu     chan struct{} // one core
	running sync.WaitGroup

	open, computing peak
	answers, dials  atomic.Int64
}

// peak is a gauge that remembers its maximum.
type peak struct {
	mu       sync.Mutex
	now, max int
}

func (p *peak) add(n int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.now += n
	p.max = max(p.max, p.now)
}

// withPort runs test beside a port, and returns the port when all its goroutines have ended.
func withPort(t *testing.T, descriptors int, cost time.Duration, test func(*testing.T, *port)) *port {
	return withGate(t, func() *Gate { return NewGate(descriptors, nil) }, cost, test)
}

func withGate(t *testing.T, gate func() *Gate, cost time.Duration, test func(*testing.T, *port)) (p *port) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		p = &port{ctx: ctx, gate: gate(), queue: make(chan net.Conn, kernelQueue), cost: cost, cpu: make(chan struct{}, 1)}
		p.running.Go(func() {
			_ = p.gate.Admit(ctx, p.accept, func(h *Handshake) { p.running.Go(func() { p.serve(h) }) })
		})
		defer p.running.Wait()
		defer cancel()
		time.Sleep(time.Minute) // the Gate must notice that the kernel's queue was empty until now
		test(t, p)
	})
	return p
}

func (p *port) accept() (net.Conn, error) {
	select {
	case conn := <-p.queue:
		p.open.add(1)
		return conn, nil
	case <-p.ctx.Done():
		return nil, net.ErrClosed
	}
}

func (p *port) serve(h *Handshake) {
	defer h.Close()
	defer h.Done()
	defer p.open.add(-1)
	_ = h.SetDeadline(time.Now().Add(diallerTimeout))
	hello := make([]byte, len("hello"))
	if _, err := io.ReadFull(h, hello); err != nil {
		return
	}
	if string(hello) != "hello" { // refuse it as package trust does
		_, _ = h.Write(nil)
		_ = h.CloseWrite()
		_, _ = h.Read(hello)
		return
	}
	p.computing.add(1)
	p.cpu <- struct{}{}
	time.Sleep(p.cost)
	<-p.cpu
	p.computing.add(-1)
	p.answers.Add(1)
	_, _ = h.Write([]byte{1})
	if _, err := h.Read([]byte{0}); err == nil {
		_, _ = h.Write([]byte{1})
	}
}

// buffered is a server's end whose first bytes stay readable after the dialler has given up, as with TCP.
type buffered struct {
	net.Conn
	first []byte
}

func (b *buffered) Read(p []byte) (int, error) {
	if len(b.first) == 0 {
		return b.Conn.Read(p)
	}
	n := copy(p, b.first)
	b.first = b.first[n:]
	return n, nil
}

// Write leaves out an empty write, for which a pipe would wait.
func (b *buffered) Write(p []byte) (int, error) {
	if len(p) == 0 {
		return 0, nil
	}
	return b.Conn.Write(p)
}

// connect returns nil if the kernel's queue is full.
func (p *port) connect(said string) net.Conn {
	near, far := net.Pipe()
	select {
	case p.queue <- &buffered{far, []byte(said)}:
		return near
	default:
		return nil
	}
}

// dial repeats its handshake until it is welcome, or the test ends.
func (p *port) dial(roundTrip time.Duration) bool {
	for p.ctx.Err() == nil {
		conn := p.connect("hello")
		if conn == nil {
			time.Sleep(time.Second) // as after a dropped SYN
			continue
		}
		p.dials.Add(1)
		if prove(conn, roundTrip) == nil {
			return true
		}
		time.Sleep(250 * time.Millisecond)
	}
	return false
}

func prove(conn net.Conn, roundTrip time.Duration) error {
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(diallerTimeout))
	if _, err := conn.Read([]byte{0}); err != nil {
		return err
	}
	time.Sleep(roundTrip)
	if _, err := conn.Write([]byte{1}); err != nil {
		return err
	}
	_, err := conn.Read([]byte{0})
	return err
}

// However many diallers come, the CPU is never idle, and nine answers in ten lead to a welcome. The others
// are for diallers that gave up in the kernel's queue before the Gate hurried.
func TestCrowdGetsThrough(t *testing.T) {
	for _, test := range []struct {
		name                    string
		descriptors, crowd      int
		cost, roundTrip, within time.Duration
		dialsEach               float64
	}{
		{"2,000", 65536, 2000, 1250 * time.Microsecond, roundTrip, 3 * time.Second, 1},
		{"far away", 65536, 2000, 100 * time.Microsecond, 900 * time.Millisecond, 2 * time.Second, 1},
		{"few descriptors", 1024, 2000, 625 * time.Microsecond, roundTrip, 3 * time.Second, 1},
		{"a slow CPU", 65536, 1000, 10 * time.Millisecond, roundTrip, 11 * time.Second, 3},
		{"more than the kernel queues", 65536, 6000, 2500 * time.Microsecond, roundTrip, 17 * time.Second, 5},
	} {
		t.Run(test.name, func(t *testing.T) {
			p := withPort(t, test.descriptors, test.cost, func(t *testing.T, p *port) {
				var through atomic.Int64
				for range test.crowd {
					p.running.Go(func() {
						if p.dial(test.roundTrip) {
							through.Add(1)
						}
					})
				}
				time.Sleep(test.within)
				if n := int(through.Load()); n < test.crowd {
					t.Errorf("%d of %d are through after %v", n, test.crowd, test.within)
				}
			})
			t.Logf("%d dials, %d answers", p.dials.Load(), p.answers.Load())
			if float64(p.dials.Load()) > test.dialsEach*float64(test.crowd) || int(p.answers.Load()) > test.crowd*11/10 {
				t.Errorf("want at most %v dials and 1.1 answers for each of %d", test.dialsEach, test.crowd)
			}
			if p.open.max > min(test.descriptors/4, slotsMax) || p.computing.max > turnsMax {
				t.Errorf("%d handshakes were open at once, and %d computed", p.open.max, p.computing.max)
			}
		})
	}
}

// A peer that comes after 2,000 stalled connections gets through at its first dial.
func TestStalledConnectionsMakeRoom(t *testing.T) {
	for _, descriptors := range []int{256, 1024, 65536} {
		for _, said := range []string{"", "hel", "hello"} {
			p := withPort(t, descriptors, 200*time.Microsecond, func(t *testing.T, p *port) {
				for range 2000 {
					p.connect(said)
				}
				late := time.AfterFunc(diallerTimeout, func() {
					t.Errorf("%d descriptors, stalled after %q: the peer is not through", descriptors, said)
				})
				defer late.Stop()
				p.dial(100 * time.Millisecond)
			})
			if p.open.max > descriptors/4 {
				t.Errorf("%d of %d descriptors were in use", p.open.max, descriptors)
			}
		}
	}
}

// A slow peer is closed only if another needs its slot.
func TestSlowPeerIsKeptWhileThereIsRoom(t *testing.T) {
	withPort(t, 1024, 0, func(t *testing.T, p *port) {
		slow := p.connect("hello")
		p.running.Go(func() {
			time.Sleep(2 * stallMax)
			p.dial(0)
		})
		if err := prove(slow, 4*time.Second); err != nil {
			t.Error(err)
		}
	})
}

// A dialler would take an orderly close for the answer of an agent without a key.
func TestEvictionIsAReset(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var running sync.WaitGroup
	defer running.Wait()
	defer listener.Close()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	running.Go(func() {
		_ = NewGate(8, nil).Admit(ctx, listener.Accept, func(h *Handshake) {
			running.Go(func() {
				defer h.Done()
				_, _ = io.Copy(io.Discard, h)
			})
		})
	})
	ended := make(chan error, 2)
	for range cap(ended) {
		running.Go(func() {
			conn, err := net.Dial("tcp", listener.Addr().String())
			if err == nil {
				defer conn.Close()
				_, err = conn.Read([]byte{0})
			}
			ended <- err
		})
	}
	if err := <-ended; !errors.Is(err, syscall.ECONNRESET) {
		t.Errorf("got %v, want a reset", err)
	}
}

// The slot that a port frees goes to the port that has waited longer, and stays there while that one is idle.
func TestPortEvictsAgainIfAnotherGetsTheSlot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := NewGate(8, nil)
		for range cap(g.slots) {
			g.slots <- struct{}{}
		}
		var running sync.WaitGroup
		defer running.Wait()
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		running.Go(func() { g.slots <- struct{}{} }) // the other port
		synctest.Wait()
		running.Go(func() {
			for range cap(g.slots) { // the stalled handshakes
				select {
				case <-g.evict:
					<-g.slots
				case <-ctx.Done():
				}
			}
		})
		if !g.takeSlot(ctx) {
			t.Error("the port got no slot")
		}
	})
}
