package relay

import (
	"errors"
	"io"
	"net"
	"strconv"
	"time"
)

// pause is the retry interval for a failed accept, and for dialing an agent that has exited.
const pause = 50 * time.Millisecond

// accept forwards connections from an agent's relay address to the agent. While the agent is not
// listening, the relay address refuses connections too, so peers notice at once that it has exited.
func (r *Relay) accept(l net.Listener, to, port int) {
	for l != nil {
		c, err := l.Accept()
		switch {
		case err == nil:
			from := l // the next iteration may change l
			r.running.Go(func() { r.connect(&connection{Conn: c, from: nobody, to: to}, from, port) })
		case errors.Is(err, net.ErrClosed):
			l = r.listenAgain(l.Addr().String(), net.JoinHostPort(r.hosts[to].Agent, strconv.Itoa(port)))
		default: // too many open files, for example
			time.Sleep(pause)
		}
	}
}

// listenAgain waits until an agent listens, and then listens at its relay address. It returns nil
// when the relay is closed.
func (r *Relay) listenAgain(second, agent string) net.Listener {
	for ; !r.isClosed(); time.Sleep(pause) {
		c, err := net.Dial("tcp", agent)
		if err != nil {
			continue
		}
		_ = c.Close()
		l, err := net.Listen("tcp", second)
		if err != nil {
			continue // the old listener may still hold the address; retry
		}
		if !r.keep(l) {
			_ = l.Close()
		}
		return l
	}
	return nil
}

// connection is an inbound TCP connection to an agent's relay address.
type connection struct {
	net.Conn
	from, to int // agent indexes; Relay.mu guards from, which is nobody until that agent is cut off
}

func (r *Relay) connect(c *connection, l net.Listener, port int) {
	defer c.Close()
	defer r.forget(c)
	if !r.keep(c) {
		return
	}
	if r.passes(c) {
		r.findOpeners(c)
	}
	if !r.passes(c) {
		// Let the dialer time out. If it were refused, it would dial again at once, which keeps the CPUs busy.
		_, _ = io.Copy(io.Discard, c)
		return
	}
	agent, err := net.Dial("tcp", net.JoinHostPort(r.hosts[c.to].Agent, strconv.Itoa(port)))
	if err != nil {
		_ = l.Close()
		r.forget(l)
		return
	}
	defer agent.Close()
	defer r.forget(agent)
	if !r.keep(agent) {
		return
	}
	ended := make(chan struct{})
	r.running.Go(func() {
		defer close(ended)
		r.copy(agent, c, c)
	})
	r.copy(c, agent, c)
	<-ended
}

func (r *Relay) isClosed() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.closed
}

// keep registers a listener or connection for Close. It returns false if the relay is already closed.
func (r *Relay) keep(one io.Closer) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.open[one] = true
	return !r.closed
}

func (r *Relay) forget(one io.Closer) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.open, one)
}

// copy copies until one side closes its connection, and then closes the other one.
func (r *Relay) copy(dst, src net.Conn, of *connection) {
	defer dst.Close()
	defer src.Close()
	part := make([]byte, 32<<10)
	for {
		n, err := src.Read(part)
		if !r.await(of) {
			return
		}
		if n > 0 {
			if _, err := dst.Write(part[:n]); err != nil {
				return
			}
		}
		if err != nil {
			return
		}
	}
}

// forward relays UDP packets to agent to. Their source address becomes the sender's relay address.
func (r *Relay) forward(to int, port uint16) {
	packet := make([]byte, datagramBytesMax)
	agent := net.UDPAddr{IP: net.ParseIP(r.hosts[to].Agent), Port: int(port)}
	for {
		n, sender, err := r.packets[to].ReadFromUDPAddrPort(packet)
		if err != nil {
			return // the relay was closed
		}
		from, out := nobody, r.packets[to]
		for i, h := range r.hosts {
			if h.Agent == sender.Addr().Unmap().String() {
				from, out = i, r.packets[i]
			}
		}
		if r.passes(&connection{from: from, to: to}) {
			// UDP is best effort, so a send error just drops the packet.
			_, _ = out.WriteToUDP(packet[:n], &agent)
		}
	}
}
