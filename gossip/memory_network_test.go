package gossip

import (
	"bytes"
	"context"
	"net"
	"net/netip"
	"os"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/raftlock/raftlock/internal/sleep"
)

// memoryNetwork connects real pools on virtual time. It has no delay, and loses packets only at a cut or a full buffer.
type memoryNetwork struct {
	mu    sync.Mutex // guards the rest
	ports map[string]*memoryPort
	// connects reports whether traffic passes between two zones. If it is nil, all traffic passes.
	connects func(from, to int) bool
	packets  int
}

// bufferedPackets is about what a socket's receive buffer holds.
const bufferedPackets = 900

// memoryPort is a pool's transport without its sockets.
type memoryPort struct {
	*transport
	network *memoryNetwork
	at      netip.AddrPort
	zone    int
}

// open gives a pool a port. It replaces any earlier one at that address.
func (n *memoryNetwork) open(running context.Context, p *Pool, zone int) *memoryPort {
	port := &memoryPort{newTransport(running, sockets{}, p), n, p.gossipAddress(), zone}
	port.guard, port.packets = pipeDialler{from: port}, make(chan *memberlist.Packet, bufferedPackets)
	n.mu.Lock()
	defer n.mu.Unlock()
	n.ports[port.at.String()] = port
	return port
}

func (n *memoryNetwork) connect(connects func(from, to int) bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.connects = connects
}

// packetsDuring waits for d, and returns how many packets were sent meanwhile.
func (n *memoryNetwork) packetsDuring(d time.Duration) int {
	n.mu.Lock()
	before := n.packets
	n.mu.Unlock()
	time.Sleep(d)
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.packets - before
}

// reach returns the port at an address, or nil if that address is silent.
func (p *memoryPort) reach(address string) *memoryPort {
	n := p.network
	n.mu.Lock()
	defer n.mu.Unlock()
	if to := n.ports[address]; to != nil && (n.connects == nil || n.connects(p.zone, to.zone)) {
		return to
	}
	return nil
}

func (p *memoryPort) WriteTo(b []byte, address string) (time.Time, error) {
	p.network.mu.Lock()
	p.network.packets++
	p.network.mu.Unlock()
	if to := p.reach(address); to != nil {
		select {
		case to.packets <- &memberlist.Packet{Buf: bytes.Clone(b), From: net.UDPAddrFromAddrPort(p.at), Timestamp: time.Now()}:
		default:
		}
	}
	return time.Now(), nil
}

func (p *memoryPort) WriteToAddress(b []byte, a memberlist.Address) (time.Time, error) {
	return p.WriteTo(b, a.Addr)
}

func (p *memoryPort) Shutdown() error {
	p.network.mu.Lock()
	defer p.network.mu.Unlock()
	delete(p.network.ports, p.at.String())
	close(p.closing)
	return nil
}

// pipeDialler makes a transport's connections in memory.
type pipeDialler struct {
	noGuard
	from *memoryPort
}

func (d pipeDialler) Dial(ctx context.Context, address string, _ func(context.Context, string) (net.Conn, error)) (net.Conn, error) {
	to := d.from.reach(address)
	if to == nil {
		sleep.For(ctx, connectTimeout)
		return nil, os.ErrDeadlineExceeded
	}
	near, far := net.Pipe()
	go to.accept(far, func() {})
	return near, nil
}
