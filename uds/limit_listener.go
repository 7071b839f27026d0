package uds

import (
	"fmt"
	"log/slog"
	"net"
	"sync"
	"time"

	"golang.org/x/time/rate"

	"github.com/raftlock/raftlock/internal/handshakelimit"
)

// LimitListener returns a listener that has at most limit connections open. It refuses further clients as
// the Unix sockets do: with RATE_LIMITED, and a line in the log. Close waits for the goroutines that
// answer them. refused is as in Config.
func LimitListener(l net.Listener, limit int, log *slog.Logger, refused func(rpc, reason string)) net.Listener {
	return &limitListener{
		Listener: l, log: log, count: refused, slots: make(chan struct{}, limit),
		refused: handshakelimit.New(refusalsMax), notServed: rate.Sometimes{Interval: time.Second},
	}
}

type limitListener struct {
	net.Listener
	log       *slog.Logger
	count     refusals
	notServed rate.Sometimes
	slots     chan struct{} // has an element for each open connection

	mu       sync.Mutex // keeps a refusal from beginning while Close waits
	refused  *handshakelimit.Conns
	refusing sync.WaitGroup
}

// Accept implements net.Listener.
func (l *limitListener) Accept() (net.Conn, error) {
	for {
		n, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}
		select {
		case l.slots <- struct{}{}:
			return &slotConn{Conn: n, free: sync.OnceFunc(func() { <-l.slots })}, nil
		default:
			l.beginRefusal(n)
		}
	}
}

func (l *limitListener) beginRefusal(n net.Conn) {
	why := fmt.Errorf("%w: %d to %s are open, which is the limit; ss -tp shows which program has them", errFull, cap(l.slots), l.Addr())
	l.notServed.Do(func() { l.log.Warn("connection not served", "socket", l.Addr().String(), "err", why) })
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.refused.Add(n) {
		l.refusing.Go(func() {
			defer l.refused.Remove(n)
			l.count.refuse(n, why, refusalTimeout)
		})
	}
}

// Close implements net.Listener.
func (l *limitListener) Close() error {
	err := l.Listener.Close()
	l.mu.Lock()
	l.refused.Close()
	l.mu.Unlock()
	l.refusing.Wait()
	return err
}

// slotConn frees its slot in a limitListener when it is closed.
type slotConn struct {
	net.Conn
	free func()
}

// Close implements net.Conn.
func (c *slotConn) Close() error {
	defer c.free()
	return c.Conn.Close()
}
