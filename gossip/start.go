package gossip

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"time"

	"github.com/hashicorp/memberlist"
	"github.com/hashicorp/serf/serf"

	"github.com/raftlock/raftlock/internal/mtu"
)

const (
	// eventsMax is how many events can wait for drain. Serf's own buffer has room for
	// about a thousand more.
	eventsMax = 256
	// keepReplaced is how long Serf keeps the failed node of an agent that has since restarted.
	// Without this limit, an agent in a crash loop would leave thousands of nodes.
	keepReplaced = 2 * time.Minute
	// keepForwarder is how long Serf keeps a failed agent that never votes. The sidecar of a deleted
	// pod never returns, and a forwarder that does return joins by itself.
	keepForwarder = time.Minute
	// keepLeft is how long Serf keeps a node that has left, so that agents that missed the leave
	// can still learn of it. Node names are never reused.
	keepLeft = time.Hour
)

// start opens the sockets and starts Serf.
func (p *Pool) start(ctx context.Context, events chan<- serf.Event) (*serf.Serf, *transport, error) {
	// Validate has checked both.
	bind := netip.MustParseAddr(p.cfg.Bind).Unmap()
	advertise := netip.MustParseAddr(cmp.Or(p.cfg.Advertise, p.cfg.Bind)).Unmap()
	sockets, err := listen(bind, p.cfg.Port)
	if err != nil {
		return nil, nil, err
	}
	network := newTransport(ctx, sockets, p)
	network.start()
	at := netip.AddrPortFrom(advertise, uint16(sockets.port()))

	p.mu.Lock()
	p.self.gossip, p.self.metadata.started = at, time.Now().UnixMilli()
	report := p.updateViewLocked()
	p.mu.Unlock()
	report()

	logger := newSerfLogger(p.cfg.Log)
	logger.SetOutput(udpFilter{p, logger.Writer()}) // memberlist reports blocked UDP only in its log
	c := p.serfConfig(at)
	c.EventCh, c.Logger = events, logger
	c.MemberlistConfig.Logger = logger
	c.MemberlistConfig.BindAddr, c.MemberlistConfig.Transport = bind.String(), network
	p.tune(c)
	s, err := serf.Create(c)
	if err != nil {
		_ = network.Shutdown()
		return nil, nil, fmt.Errorf("start gossip at %s: %w", at, err)
	}
	return s, network, nil
}

// serfConfig returns the configuration of Serf, without the parts that connect it to
// this package.
func (p *Pool) serfConfig(at netip.AddrPort) *serf.Config {
	self := p.metadata()
	c := serf.DefaultConfig()
	c.Init()
	c.NodeName, c.Tags = self.node(), self.tags()
	c.LogOutput = nil
	// Serf's name conflict resolution would shut down the losing node. It is not needed: node names
	// include the incarnation, and this package checks agent names itself.
	c.EnableNameConflictResolution = false
	c.DisableCoordinates = true
	c.ReconnectTimeoutOverride = nodeRetention{p}
	// Leave waits for two broadcasts, and then for them to spread. Together this is not
	// longer than LeaveTimeout.
	c.BroadcastTimeout = p.cfg.LeaveTimeout * 3 / 8
	c.LeavePropagateDelay = p.cfg.LeaveTimeout / 4

	m := memberlist.DefaultLANConfig()
	m.LogOutput = nil
	// Compression allocates 64 KiB per packet, even for a ping. Nobody accepts compressed packets.
	m.EnableCompression = false
	m.Alive = nodeScreen{}
	m.AdvertiseAddr, m.AdvertisePort = at.Addr().String(), int(at.Port())
	m.BindPort = int(at.Port())
	// Leave room for the encryption overhead. memberlist never sends a message larger than this
	// buffer, but even the longest tags need only about 750 bytes.
	m.UDPBufferSize = mtu.DatagramBytes - uncountedBytes - p.guard.Sealed()
	c.MemberlistConfig = m
	return c
}

// uncountedBytes is what memberlist adds to a full buffer: a checksum, and the length of the first message.
const uncountedBytes = 5 + 2

// nodeRetention tells Serf how long to keep a node that has failed or left. Serf calls
// it while it holds its locks.
type nodeRetention struct{ pool *Pool }

// ReconnectTimeout implements serf.ReconnectTimeoutOverrider.
func (r nodeRetention) ReconnectTimeout(m *serf.Member, timeout time.Duration) time.Duration {
	if m.Status == serf.StatusLeft {
		return min(timeout, keepLeft)
	}
	switch c, err := readMetadata(m); {
	case err != nil:
	case c.forwarder:
		return min(timeout, keepForwarder)
	case r.pool.view.Load().replaced(c):
		return min(timeout, keepReplaced)
	}
	return timeout
}
