package sim

import (
	"context"
	"net"
	"sync/atomic"
	"time"

	"github.com/raftlock/raftlock/agent/link"
	"github.com/raftlock/raftlock/agent/link/linkpb"
	"github.com/raftlock/raftlock/fsm/command"
)

// This file charges agents for CPU time, for ClusterConfig.Cores. Without that, a crowd costs nothing, and no
// simulation would show a stampede. README.md compares these costs with those of a real voter.
const (
	// A new connection costs both: before the answer to the first flight of TLS, and after the second flight.
	costOfHello, costOfFinish = 650 * time.Microsecond, 600 * time.Microsecond
	costOfQuestion            = 80 * time.Microsecond
	costOfLink                = 400 * time.Microsecond
	costOfHeartbeat           = 200 * time.Microsecond
	// A session's reconcile costs the first, and the second for each lock that it names.
	costOfReconcile, costOfNamedLock = 20 * time.Microsecond, 4 * time.Microsecond
)

// cpu serves an incarnation's work in the order of arrival. All work of a nil cpu is free.
type cpu struct {
	life  context.Context
	cores chan struct{} // a semaphore
	// frozen: like a process after SIGSTOP, it reads and sends nothing more, while its kernel accepts connections.
	frozen     atomic.Bool
	handshakes atomic.Int64 // how many it has begun for others
}

func newCPU(life context.Context, cores int) *cpu {
	if cores == 0 {
		return nil
	}
	return &cpu{life: life, cores: make(chan struct{}, cores)}
}

func (c *cpu) isFrozen() bool { return c != nil && c.frozen.Load() }

// work waits for a core, and keeps it for d.
func (c *cpu) work(d time.Duration) { c.run(func() { time.Sleep(d) }) }

func (c *cpu) run(f func()) {
	if c == nil {
		return
	}
	select {
	case c.cores <- struct{}{}:
		f()
		<-c.cores
	case <-c.life.Done():
	}
}

// acceptHandshake is the server's half of withHandshake.
func (c *cpu) acceptHandshake(conn net.Conn) (net.Conn, error) {
	hello := []byte{0}
	if _, err := conn.Read(hello); err != nil {
		return nil, err
	}
	if c != nil {
		c.run(func() {
			if conn.SetWriteDeadline(time.Time{}) == nil { // it costs nothing if the port has closed it meanwhile
				c.handshakes.Add(1)
				time.Sleep(costOfHello)
			}
		})
		conn = &finishing{Conn: conn, cpu: c}
	}
	_, err := conn.Write(hello)
	return conn, err
}

// finishing is a connection whose next bytes stand for the client's second flight.
type finishing struct {
	net.Conn
	cpu  *cpu
	paid atomic.Bool
}

func (f *finishing) Read(p []byte) (int, error) {
	n, err := f.Conn.Read(p)
	if n > 0 && !f.paid.Swap(true) {
		f.cpu.work(costOfFinish)
	}
	return n, err
}

// charged is a peer port's handler that pays for its work.
type charged struct {
	link.Handler
	cpu *cpu
}

func (h charged) Answer(ctx context.Context, q *linkpb.Question) (*linkpb.Answer, error) {
	h.cpu.work(costOfQuestion)
	return h.Handler.Answer(ctx, q)
}

func (h charged) Link(hello *linkpb.Hello, w *linkpb.Welcome, conn link.DownConn) {
	h.cpu.work(costOfLink)
	h.Handler.Link(hello, w, chargedLink{conn, h.cpu})
}

type chargedLink struct {
	link.DownConn
	cpu *cpu
}

func (c chargedLink) Recv() ([]*link.Up, error) {
	frames, err := c.DownConn.Recv()
	for _, f := range frames {
		if f.GetBeat() != nil {
			c.cpu.work(costOfHeartbeat)
		}
		if page := command.PageOf(f.GetPropose().GetCommand()); page != nil {
			c.cpu.work(costOfReconcile + time.Duration(len(page.Named))*costOfNamedLock)
		}
	}
	return frames, err
}
