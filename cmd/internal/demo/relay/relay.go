package relay

import (
	"fmt"
	"io"
	"net"
	"net/netip"
	"strconv"
	"sync"
)

// datagramBytesMax is the size of the largest UDP packet.
const datagramBytesMax = 64 << 10

// Host is one agent.
type Host struct {
	// Agent is the IP address that the agent listens on. Relay is the address it advertises.
	Agent, Relay string
}

// Relay proxies the traffic between agents. A nil Relay does nothing.
type Relay struct {
	hosts   []Host
	packets []*net.UDPConn // one for each host, at its relay address
	running sync.WaitGroup

	mu      sync.Mutex // guards the rest
	pids    []int
	cut     []bool
	open    map[io.Closer]bool // listeners and connections
	closed  bool
	changed *sync.Cond // signaled when cut or closed changes
}

// Start begins to listen at the relay addresses of all hosts: for connections at each of the tcp
// ports, and for packets at the udp port.
func Start(hosts []Host, tcp []int, udp int) (*Relay, error) {
	r := &Relay{
		hosts: hosts, pids: make([]int, len(hosts)), cut: make([]bool, len(hosts)),
		open: make(map[io.Closer]bool),
	}
	r.changed = sync.NewCond(&r.mu)
	for to, h := range hosts {
		for _, port := range tcp {
			l, err := net.Listen("tcp", net.JoinHostPort(h.Relay, strconv.Itoa(port)))
			if err != nil {
				r.Close()
				return nil, fmt.Errorf("relay: %w", err)
			}
			r.keep(l)
			r.running.Go(func() { r.accept(l, to, port) })
		}
		at := netip.AddrPortFrom(netip.MustParseAddr(h.Relay), uint16(udp))
		c, err := net.ListenUDP("udp", net.UDPAddrFromAddrPort(at))
		if err != nil {
			r.Close()
			return nil, fmt.Errorf("relay: %w", err)
		}
		r.keep(c)
		r.packets = append(r.packets, c)
	}
	for to := range hosts {
		r.running.Go(func() { r.forward(to, uint16(udp)) })
	}
	return r, nil
}

// SetPID records the current PID of agent i. The relay uses it to find which agent opened a
// connection.
func (r *Relay) SetPID(i, pid int) {
	if r == nil {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.pids[i] = pid
}

// Cut partitions an agent from the others.
func (r *Relay) Cut(i int) error {
	if err := checkKernel(r.hosts[i].Relay); err != nil {
		return err
	}
	r.mu.Lock()
	r.cut[i] = true
	var all []*connection // any later connection sees the cut, and finds its own opener
	for one := range r.open {
		if c, ok := one.(*connection); ok {
			all = append(all, c)
		}
	}
	r.mu.Unlock()
	r.findOpeners(all...)
	return nil
}

// Heal ends an agent's partition.
func (r *Relay) Heal(i int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.cut[i] = false
	r.changed.Broadcast()
}

// Close ends all connections, and waits for the goroutines.
func (r *Relay) Close() {
	if r == nil {
		return
	}
	r.mu.Lock()
	r.closed = true
	r.changed.Broadcast()
	for c := range r.open {
		_ = c.Close()
	}
	r.mu.Unlock()
	r.running.Wait()
}

// nobody is the agent index for a sender that is unknown or not an agent.
const nobody = -1

// passes reports whether neither end of c is cut off.
func (r *Relay) passes(c *connection) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return !r.apart(c)
}

// await blocks while either end of c is cut off. It returns false when the relay is closed.
func (r *Relay) await(c *connection) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	for !r.closed && r.apart(c) {
		r.changed.Wait()
	}
	return !r.closed
}

// apart reports whether an agent at one end is cut off. The caller holds mu.
func (r *Relay) apart(c *connection) bool { return r.cut[c.to] || c.from != nobody && r.cut[c.from] }
