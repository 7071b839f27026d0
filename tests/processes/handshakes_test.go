package processes

import (
	"context"
	"fmt"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/raftlock/raftlock/agent/trust"
	"github.com/raftlock/raftlock/tests/helpers/needs"
)

// handshakeCrowd is how many connections come to a port at once.
const handshakeCrowd = 2000

// A port is one on which agents prove their key. It answers the request once that is done.
type port struct{ name, number, request string }

var provingPorts = []port{
	{"peer", "7950", "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"},
	{"gossip", "7946", "\x00\x81\xa5SeqNo\x01"}, // memberlist's ping
}

// crowded is the leader of three voters that have a key.
type crowded struct {
	*agent
	guard *trust.Guard
}

// requireFiles returns the hard limit on open files. It fails the test if that is too low.
func requireFiles(t *testing.T, needed uint64) uint64 {
	var files unix.Rlimit
	must(t, unix.Getrlimit(unix.RLIMIT_NOFILE, &files))
	if files.Max < needed {
		t.Fatalf("this test needs %d open files, and the hard limit is %d", needed, files.Max)
	}
	return files.Max
}

// newCrowded starts voters that may open this many files, or as many as this host allows.
func newCrowded(t *testing.T, descriptors uint64) crowded {
	needs.Long(t)
	allowed := requireFiles(t, 2*handshakeCrowd)
	c, key := newCluster(t, plan{agents: 3, expect: 3}), newKeyLine(t)
	for _, a := range c.agents {
		a.hasKeys(key)
		a.mayOpen(int(min(descriptors, allowed)))
		a.Flags = append(a.Flags, "--key-file", a.keyFile())
		a.start()
	}
	c.whole(2*formTime, 3)
	leader := c.roles().leader
	guard, err := trust.Open(trust.Config{KeyFile: leader.keyFile()})
	must(t, err)
	return crowded{leader, guard}
}

func (v crowded) at(p port) string {
	return net.JoinHostPort(v.address(), p.number)
}

func (v crowded) term(t *testing.T) uint64 {
	st, err := v.status()
	must(t, err)
	return st.Term
}

func (v crowded) descriptors(t *testing.T) int {
	open, err := os.ReadDir(fmt.Sprintf("/proc/%d/fd", v.PID()))
	must(t, err)
	return len(open)
}

// reach dials until the port has answered, or ctx ends. It returns the number of dials.
func (v crowded) reach(ctx context.Context, p port, roundTrip time.Duration, beforeConnect func()) (dials int, err error) {
	for pause := 25 * time.Millisecond; ; pause = min(pause*8/5, 250*time.Millisecond) { // as gRPC does
		dials++
		far := &farConn{to: v.at(p), roundTrip: roundTrip, beforeConnect: beforeConnect}
		err = v.ask(ctx, p, far)
		if err == nil || ctx.Err() != nil {
			return dials, err
		}
		pass(pause)
	}
}

func (v crowded) ask(ctx context.Context, p port, far *farConn) error {
	conn, err := v.guard.Dial(ctx, far.to, func(context.Context, string) (net.Conn, error) { return far, nil })
	if err != nil {
		return err
	}
	defer conn.Close()
	deadline, _ := ctx.Deadline()
	_ = conn.SetDeadline(deadline)
	if _, err := conn.Write([]byte(p.request)); err != nil {
		return err
	}
	_, err = conn.Read(make([]byte, 1))
	return err
}

// farConn connects at its first Write, so that a crowd can compute its ClientHellos beforehand. Its second Write
// is late by a round trip.
type farConn struct {
	net.Conn
	to            string
	roundTrip     time.Duration
	beforeConnect func()
	writes        int
	connected     atomic.Bool
}

func (c *farConn) Write(p []byte) (n int, err error) {
	c.writes++
	switch c.writes {
	case 1:
		c.beforeConnect()
		if c.Conn, err = net.DialTimeout("tcp", c.to, askTime); err != nil {
			return 0, err
		}
		c.connected.Store(true)
	case 2:
		pass(c.roundTrip)
	}
	if !c.connected.Load() {
		return 0, net.ErrClosed
	}
	return c.Conn.Write(p)
}

func (c *farConn) Close() error {
	if !c.connected.Load() {
		return nil
	}
	return c.Conn.Close()
}

// When a leader dies, all agents dial the next one at once. It must finish their handshakes, and stay the leader.
func TestCrowdOfHandshakes(t *testing.T) {
	needs.Only(t, "idle")
	v := newCrowded(t, 65536)
	for _, p := range provingPorts {
		t.Run(p.name, func(t *testing.T) { v.admitsCrowd(t, p) })
	}
}

func (v crowded) admitsCrowd(t *testing.T, p port) {
	const crowd = handshakeCrowd
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	defer cancel()
	term, cpu, began := v.term(t), v.cpu(t), time.Now()
	var ready, diallers sync.WaitGroup
	var through, dials atomic.Int64
	ready.Add(crowd)
	for range crowd {
		diallers.Go(func() {
			n, err := v.reach(ctx, p, 250*time.Millisecond, sync.OnceFunc(func() { ready.Done(); ready.Wait() }))
			dials.Add(int64(n))
			if err == nil {
				through.Add(1)
			}
		})
	}
	diallers.Wait()
	figure(t, "%s port: %d of %d diallers through in %s, with %d dials; the voter used %s of CPU time and %d MiB", p.name,
		through.Load(), crowd, round(time.Since(began)), dials.Load(), v.cpu(t)-cpu, memory(t, v.PID())>>10)
	if int(through.Load()) < crowd || int(dials.Load()) > crowd*3/2 {
		t.Error("want all through, with at most 1.5 dials each")
	}
	if now := v.term(t); now != term {
		t.Errorf("the term went from %d to %d", term, now)
	}
}

// Stalled connections take at most a quarter of the descriptors, and do not keep a real peer out.
func TestCrowdOfStalledHandshakes(t *testing.T) {
	needs.Only(t, "idle")
	for _, descriptors := range []uint64{1024, 65536} {
		v := newCrowded(t, descriptors)
		for _, p := range provingPorts {
			for kind, said := range map[string][]byte{"silent": nil, "after hello": v.clientHello()} {
				t.Run(fmt.Sprint(descriptors, " ", p.name, " ", kind), func(t *testing.T) {
					before := v.descriptors(t)
					stall(t, v.at(p), said)
					ctx, cancel := context.WithTimeout(t.Context(), 6*time.Second)
					defer cancel()
					began := time.Now()
					_, err := v.reach(ctx, p, 250*time.Millisecond, func() {})
					must(t, err)
					took, used := time.Since(began), v.descriptors(t)-before
					figure(t, "a peer is through in %s, beside %d more descriptors", round(took), used)
					const others = 8 // such as new connections between the voters
					if used > int(descriptors)/4+others {
						t.Error("want at most a quarter of the descriptors")
					}
				})
				until(t, formTime, "the stalled connections are closed", func() error {
					if n := v.descriptors(t); n > 100 {
						return fmt.Errorf("%d descriptors are open", n)
					}
					return nil
				})
			}
		}
	}
}

// stall opens a crowd of connections that send the same bytes, and nothing more until the test ends.
func stall(t *testing.T, at string, said []byte) {
	for range handshakeCrowd {
		conn, err := net.DialTimeout("tcp", at, formTime)
		must(t, err)
		t.Cleanup(func() { _ = conn.Close() })
		_, _ = conn.Write(said) // it may be closed already
	}
}

func (v crowded) clientHello() []byte {
	near, far := net.Pipe()
	defer far.Close()
	go func() {
		_, _ = v.guard.Dial(context.Background(), "", func(context.Context, string) (net.Conn, error) { return near, nil })
	}()
	hello := make([]byte, 16<<10)
	n, _ := far.Read(hello)
	return hello[:n]
}
