package gossip

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"net"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/serf/serf"

	"github.com/raftlock/raftlock/internal/sleep"
	"github.com/raftlock/raftlock/internal/telemetry/key"
)

var (
	// ErrListen means that the gossip port could not be opened. The wrapping error has the cause
	// and the flags to change. To retry, call Run on a new Pool.
	ErrListen = errors.New("gossip cannot listen")
	// ErrRan: Run was called before. A Pool can run only once.
	ErrRan = errors.New("the gossip pool has already run")
)

// watchMembers sleeps after each update of the member list, for pauseShare per member and at most
// pauseMax, because an update's cost grows with the number of members. Changes during the sleep are
// batched.
const (
	pauseShare = 2 * time.Millisecond
	pauseMax   = time.Second
)

// Pool is this agent's membership in the gossip pool. All methods may be called from any
// goroutine.
type Pool struct {
	cfg     Config
	log     *slog.Logger
	guard   Guard
	targets []target
	ran     atomic.Bool
	ready   chan struct{}
	// serf is set before ready is closed.
	serf *serf.Serf
	// probesFail reports whether this agent's latest probes got no answer, not even from the agents that it asked
	// for help. Run sets it before it starts the goroutines that call it.
	probesFail func() bool
	// ping reports whether the node with that name answers at an address, over UDP. Run sets it like probesFail.
	ping func(node string, at netip.AddrPort) bool
	// view is the current view. It is replaced only while mu is held, and read without
	// mu.
	view atomic.Pointer[view]
	// membersChanged and published each wake one goroutine. One waiting signal is
	// enough for any number of changes, because the goroutine then reads all of them.
	membersChanged, published chan struct{}
	udp                       udpWatch
	silent                    silentTargets
	// lookupErrors maps each name in the configuration to the error of its latest lookup, or to nil.
	lookupErrors sync.Map
	// joinErrors maps each join target to the *joinError of its latest attempt, or to nil.
	joinErrors sync.Map

	// mu guards the data from which the next view is made. Serf must not be called
	// while mu is held.
	mu   sync.Mutex
	self sighting
	seen []sighting
	// reachable has the addresses of all living nodes, read from Serf together with
	// seen.
	reachable map[netip.AddrPort]bool
	// stopped has the names of the agents that have left, by server id, as long as Serf
	// keeps them.
	stopped map[string]string
	// foreignTargets maps join targets that belong to another cluster to their errors. targetsTried is
	// true once every target has been tried.
	foreignTargets map[netip.AddrPort]string
	targetsTried   bool

	// Tests change these, for faster timing in Serf and other results of name lookups.
	tune   func(*serf.Config)
	lookup lookup
}

// New validates the configuration and starts nothing. Its error lists all mistakes.
func New(cfg Config) (*Pool, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	p := &Pool{
		cfg:            cfg,
		log:            cfg.Log.With(slog.String(key.Component, "gossip")),
		guard:          cfg.Guard,
		targetsTried:   len(cfg.Join) == 0,
		ready:          make(chan struct{}),
		membersChanged: make(chan struct{}, 1),
		published:      make(chan struct{}, 1),
		probesFail:     func() bool { return false },
		ping:           func(string, netip.AddrPort) bool { return false },
		tune:           func(*serf.Config) {},
		lookup:         lookupHost,
		self: sighting{alive: true, metadata: metadata{
			name:        cfg.Name,
			incarnation: cfg.Incarnation,
			address:     cfg.PeerAddress,
			forwarder:   cfg.Forwarder,
			expect:      cfg.Expect,
			initial:     cfg.Initial,
			joinList:    checksumOf(cfg.Join),
		}},
	}
	if p.guard == nil {
		p.guard = noGuard{}
	}
	p.self.metadata.keys = packKeyIDs(p.guard.Keys())
	for _, text := range cfg.Join {
		t, _ := parseTarget(text) // Validate parsed it
		p.targets = append(p.targets, t)
	}
	p.view.Store(p.newViewLocked())
	return p, nil
}

// Members returns what is known about every agent, this one included. There is one
// entry for each name, and the entries are sorted by name. The caller may change the
// slice.
func (p *Pool) Members() []Member { return slices.Clone(p.view.Load().members) }

// All returns Members plus any live agents that share a member's name but have another server id
// and address. These follow that member, newest first. Duplicate names are a misconfiguration, but
// each such agent may be a voter.
func (p *Pool) All() []Member { return slices.Clone(p.view.Load().all) }

// Changed returns a channel that is closed at the next change in the result of All or ForeignTargets.
func (p *Pool) Changed() <-chan struct{} { return p.view.Load().changed }

// Address returns the newest known peer address of a Raft server. If several agents claim the id,
// it prefers a live one, and then the last started. This agent's own id always maps to its own
// address.
func (p *Pool) Address(serverID string) (string, bool) {
	address, ok := p.view.Load().servers[serverID]
	return address, ok
}

// Claims returns the peer addresses of all other live agents that advertise serverID. For some
// seconds after a restart, they include this agent's previous incarnation.
func (p *Pool) Claims(serverID string) []string {
	return slices.Clone(p.view.Load().claims[serverID])
}

// NameOfStopped returns the name of the agent with serverID if it left within the last hour, or "".
// Such an agent is not in Members.
func (p *Pool) NameOfStopped(serverID string) string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.stopped[serverID]
}

// Ready returns a channel that is closed as soon as others can join this agent.
func (p *Pool) Ready() <-chan struct{} { return p.ready }

// Join joins the agent at ip:port once, in addition to the join targets. This merges the two gossip
// pools permanently, so the caller must check the agent's cluster first. ctx limits only the wait
// for Run to start; the connection has its own timeout.
func (p *Pool) Join(ctx context.Context, address string) error {
	select {
	case <-p.ready:
	case <-ctx.Done():
		return ctx.Err()
	}
	_, err := p.serf.Memberlist().Join([]string{address})
	return err
}

// GossipAddress returns the ip:port at which others reach this agent's gossip. It is
// empty until Run has opened the port, which is before Ready is closed.
func (p *Pool) GossipAddress() string {
	return addressText(p.gossipAddress())
}

func (p *Pool) gossipAddress() netip.AddrPort {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.self.gossip
}

// Publish gossips this agent's server id, its cluster id, and whether its Raft server is off. An
// empty id means none yet. An id must have at most 64 bytes of printable ASCII without spaces.
// Otherwise Publish logs an error and publishes nothing.
//
// Publish may be called before Run and while it runs. The values of the last call are
// the ones that count.
func (p *Pool) Publish(serverID, clusterID string, noRaft bool) {
	if !isID(serverID) || !isID(clusterID) {
		p.log.Error("ids cannot be published: they must be at most 64 printable characters",
			slog.Int("server_id_bytes", len(serverID)), slog.Int("cluster_id_bytes", len(clusterID)))
		return
	}
	p.publish(func(c *metadata) {
		c.serverID, c.clusterID, c.noRaft = serverID, clusterID, noRaft && !c.forwarder
		if clusterID != "" {
			c.expect, c.initial = 0, 0 // they no longer matter, and the cluster id needs their room in the tags
		}
	})
}

// publish changes this agent's metadata, and tells the others.
func (p *Pool) publish(change func(*metadata)) {
	p.mu.Lock()
	change(&p.self.metadata)
	report := p.updateViewLocked()
	p.mu.Unlock()
	report()
	sleep.Wake(p.published)
}

// newViewLocked makes a view of what is known now.
func (p *Pool) newViewLocked() *view {
	v := newView(p.self, p.seen, p.reachable)
	v.targetsTried = p.targetsTried
	for _, at := range slices.SortedFunc(maps.Keys(p.foreignTargets), netip.AddrPort.Compare) {
		if !v.reachable[at] {
			v.foreignTargets = append(v.foreignTargets, p.foreignTargets[at])
		}
	}
	return v
}

// updateViewLocked replaces the view. If the result of All or ForeignTargets changes, it wakes the
// callers of Changed. It returns a function that logs the changes. The caller must call
// this function after it has released mu, because logging may be slow.
func (p *Pool) updateViewLocked() (report func()) {
	next, old := p.newViewLocked(), p.view.Load()
	if slices.Equal(next.all, old.all) && slices.Equal(next.foreignTargets, old.foreignTargets) && next.targetsTried == old.targetsTried {
		next.changed = old.changed
		p.view.Store(next)
		return func() {}
	}
	p.view.Store(next)
	close(old.changed)
	return func() { p.logChanges(old.members, next.members) }
}

func (p *Pool) metadata() metadata {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.self.metadata
}

// Run takes part in the gossip until ctx ends, and then tells the others that this
// agent leaves. It returns after its goroutines have ended. It returns an error only if
// it could not start, for example ErrListen if another program has the port.
func (p *Pool) Run(ctx context.Context) error {
	if p.ran.Swap(true) {
		return ErrRan
	}
	events := make(chan serf.Event, eventsMax)
	s, network, err := p.start(ctx, events)
	if err != nil {
		return err
	}
	p.probesFail = func() bool { return s.Memberlist().GetHealthScore() > 0 }
	p.ping = func(node string, at netip.AddrPort) bool {
		_, err := s.Memberlist().Ping(node, net.UDPAddrFromAddrPort(at))
		return err == nil
	}
	var drain, work sync.WaitGroup
	drain.Go(func() { p.drain(events, s.ShutdownCh()) })
	work.Go(func() { p.watchMembers(ctx, s) })
	work.Go(func() { p.sendMetadata(ctx, s) })
	work.Go(func() { p.watchKeys(ctx) })
	dial := func(address string) error {
		// Bypass Serf's Join: it serializes calls, and blocks for seconds on a host that is powered
		// off. Its extra work matters only to nodes that rejoin under their old name, which ours
		// never do.
		_, err := s.Memberlist().Join([]string{address})
		// memberlist flattens errors to text, so get the original error from the transport.
		if cause := network.takeJoinError(address); err != nil && cause != nil {
			return cause
		}
		return simplifyJoinError(err)
	}
	work.Go(func() { newJoiner(p, dial).run(ctx) })
	work.Go(func() { newExchanger(p, dial).run(ctx) })
	p.serf = s
	close(p.ready)
	work.Wait()
	// Leave first. Otherwise the other agents probe and suspect this one for seconds. drain must run
	// until the end, because without it Serf cannot even leave.
	err = errors.Join(s.Leave(), s.Shutdown())
	drain.Wait()
	if err != nil {
		p.log.Warn("could not leave the gossip pool cleanly", slog.Any(key.Error, err))
	}
	return nil
}

// drain only reads the events. It must not take any lock of Serf, because Serf may hold
// that lock until the event is taken.
func (p *Pool) drain(events <-chan serf.Event, shutdown <-chan struct{}) {
	for {
		select {
		case e := <-events:
			if _, ok := e.(serf.MemberEvent); ok {
				sleep.Wake(p.membersChanged)
			}
		case <-shutdown:
			// Serf may still want to send a few events. Empty the buffer, so that they
			// have room and no goroutine of Serf waits forever.
			for len(events) > 0 {
				<-events
			}
			return
		}
	}
}

// watchMembers copies Serf's members into the view.
func (p *Pool) watchMembers(ctx context.Context, s *serf.Serf) {
	unreadable := newInvalidTags(p.log)
	for {
		members := s.Members()
		p.updateView(members, unreadable)
		sleep.For(ctx, min(time.Duration(len(members))*pauseShare, pauseMax))
		select {
		case <-p.membersChanged:
		case <-ctx.Done():
			return
		}
	}
}

// updateView makes a new view from Serf's members.
func (p *Pool) updateView(members []serf.Member, unreadable *invalidTags) {
	own := p.metadata().node()
	seen := make([]sighting, 0, len(members))
	reachable, stopped := make(map[netip.AddrPort]bool, len(members)), make(map[string]string)
	for i := range members {
		m := &members[i]
		if m.Status != serf.StatusFailed && !isAlive(m) {
			if c, err := readMetadata(m); err == nil {
				stopped[c.serverID] = c.name
			}
			continue
		}
		if isAlive(m) {
			reachable[addressOf(m)] = true
		}
		if m.Name == own {
			continue
		}
		c, err := readMetadata(m)
		if err != nil {
			unreadable.logOnce(m, err)
			continue
		}
		seen = append(seen, sighting{metadata: c, gossip: addressOf(m), alive: isAlive(m)})
	}
	p.mu.Lock()
	p.seen, p.reachable, p.stopped = seen, reachable, stopped
	report := p.updateViewLocked()
	p.mu.Unlock()
	report()
}

// sendMetadata passes this agent's latest tags to Serf, whose SetTags blocks until they are broadcast.
func (p *Pool) sendMetadata(ctx context.Context, s *serf.Serf) {
	sent := s.LocalMember().Tags
	for {
		select {
		case <-p.published:
		case <-ctx.Done():
			return
		}
		tags := p.metadata().tags()
		if maps.Equal(sent, tags) {
			continue
		}
		sent = tags
		// An error is only a broadcast timeout. Serf keeps gossiping the tags.
		if err := s.SetTags(tags); err != nil {
			p.log.Debug("broadcasting the tags timed out", slog.Any(key.Error, err))
		}
	}
}
