package link

import (
	"context"
	"maps"
	"net"
	"sync"
	"time"
)

const (
	// ConnectTimeout is the timeout of a TCP connect. It allows for TCP's first retransmission, after 1 s,
	// because some firewalls drop the first packet of every connection. After that TCP backs off, and a new
	// attempt is faster.
	ConnectTimeout = 1500 * time.Millisecond
	// slowKept is for how long connects get twice that time, after one has needed more.
	slowKept = 10 * time.Second
)

// connector limits TCP connects.
type connector struct {
	connect DialFunc

	mu     sync.Mutex           // guards slowAt
	slowAt map[string]time.Time // when a connect to each address last took ConnectTimeout or more
}

// WithConnectTimeout limits a function that makes TCP connections to ConnectTimeout. An address that
// has just needed longer gets twice the time.
func WithConnectTimeout(connect DialFunc) DialFunc {
	return (&connector{connect: connect, slowAt: make(map[string]time.Time)}).dial
}

func (c *connector) dial(ctx context.Context, addr string) (net.Conn, error) {
	timeout, connect := ConnectTimeout, c.connect
	if c.isSlow(addr) {
		timeout, connect = 2*ConnectTimeout, c.connectTwice
	}
	defer c.record(addr, time.Now())
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	return connect(ctx, addr)
}

func (c *connector) isSlow(addr string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	maps.DeleteFunc(c.slowAt, func(_ string, at time.Time) bool { return time.Since(at) > slowKept })
	_, slow := c.slowAt[addr]
	return slow
}

func (c *connector) record(addr string, began time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if time.Since(began) >= ConnectTimeout {
		c.slowAt[addr] = time.Now()
	}
}

// connectTwice starts a second attempt beside the first after ConnectTimeout, and returns the earlier
// result. So the longer timeout does not delay the return of a path that was down.
func (c *connector) connectTwice(ctx context.Context, addr string) (net.Conn, error) {
	type result struct {
		conn net.Conn
		err  error
	}
	ctx, cancel := context.WithCancel(ctx)
	results := make(chan result)
	attempt := func() {
		conn, err := c.connect(ctx, addr)
		results <- result{conn, err}
	}
	go attempt()
	second := time.AfterFunc(ConnectTimeout, attempt)
	earlier := <-results
	cancel()
	if !second.Stop() {
		if later := <-results; later.err == nil {
			_ = later.conn.Close()
		}
	}
	return earlier.conn, earlier.err
}
