package daemon

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"strconv"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/hashicorp/raft"
	"google.golang.org/grpc"

	"github.com/raftlock/raftlock/agent"
	"github.com/raftlock/raftlock/agent/admin"
	"github.com/raftlock/raftlock/agent/cluster/membership"
	"github.com/raftlock/raftlock/agent/cluster/recovery"
	"github.com/raftlock/raftlock/agent/daemon/address"
	"github.com/raftlock/raftlock/agent/daemon/datadir"
	"github.com/raftlock/raftlock/agent/daemon/options"
	"github.com/raftlock/raftlock/agent/faults"
	"github.com/raftlock/raftlock/agent/link"
	"github.com/raftlock/raftlock/agent/local/service"
	"github.com/raftlock/raftlock/agent/trust"
	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/consensus"
	"github.com/raftlock/raftlock/consensus/hraft"
	"github.com/raftlock/raftlock/gossip"
	"github.com/raftlock/raftlock/internal/finding"
	"github.com/raftlock/raftlock/internal/handshakelimit"
	"github.com/raftlock/raftlock/internal/mtu"
	"github.com/raftlock/raftlock/internal/storage"
	"github.com/raftlock/raftlock/internal/telemetry/key"
	"github.com/raftlock/raftlock/internal/typed"
	"github.com/raftlock/raftlock/uds"
	"github.com/raftlock/raftlock/uds/httpapi"
)

// transferTimeout limits how long a stopping leader tries to hand leadership over.
const transferTimeout = 2 * time.Second

// ErrStartAgain is returned by Run when this host switches to a recovered cluster. The next start
// completes the switch.
var ErrStartAgain = recovery.ErrStartAgain

// Daemon is an agent, with everything that it needs on its host.
type Daemon struct {
	opt    options.Options
	log    *slog.Logger
	data   *datadir.Dir
	member bool          // this agent ran Raft before this start
	stores *hraft.Stores // opened early for a Raft member; nil once the agent owns them
	kernel *kernel
	trust  *trust.Guard
	peer   net.Listener
	mux    *link.Mux
	// client connects to the peer ports of other agents.
	client  *link.Client
	self    *link.Self // connects to this agent
	pool    *gossip.Pool
	agent   *agent.Agent // nil in a tenant's sidecar, like the five fields above
	local   localAgent
	api     *service.API
	app     *uds.Server
	admin   *uds.Server
	sockets []socketFile // the files of app and admin, until they are deleted
	http    *httpServer  // nil: none
	metrics *httpServer  // nil: none
	rules   *rules       // nil: there is no policy
	tenants *tenantPort  // nil: none

	// cutRaft cancels raftLife, which ends Raft's outgoing connections.
	raftLife context.Context
	cutRaft  context.CancelFunc

	address *address.Follower // has chosen opt.Bind; nil in a tenant's sidecar

	raftStores atomic.Pointer[hraft.Stores] // those that the agent was last given, for datadir.Watch
	problems   finding.Board                // those of this host; the agent adds its own

	resolver *address.Resolver // of a tenant's sidecar; otherwise nil
	cuttable *faults.Network   // the network of a test agent; otherwise nil

	// undo holds the cleanup functions for what Open has opened. They run in reverse order if Open
	// fails. Run does its own cleanup.
	undo []func()
}

// Open locks the data directory and opens the ports and sockets. If it fails, it closes them
// again. It starts nothing: Run must follow.
func Open(opt options.Options) (_ *Daemon, err error) {
	if err := opt.Validate(); err != nil {
		opt.CloseActivated()
		return nil, err
	}
	d := &Daemon{opt: opt, log: opt.Log, undo: []func(){opt.CloseActivated}}
	d.raftLife, d.cutRaft = context.WithCancel(context.Background())
	defer func() {
		if err != nil {
			d.closeOpened()
		}
	}()
	steps := []func() error{d.chooseAddress, d.openTrust, d.openData, d.rememberAddress, d.openPeer, d.openTenantPort, d.openAgent, d.openMember}
	if opt.Role == options.RoleTenant {
		steps = []func() error{d.openData, d.openTenant}
	}
	for _, take := range append(steps, d.openSockets, d.openMetrics, d.openHTTP) {
		if err := take(); err != nil {
			return nil, d.advise(err)
		}
	}
	return d, nil
}

func (d *Daemon) closeOpened() {
	for i := len(d.undo) - 1; i >= 0; i-- {
		d.undo[i]()
	}
	d.undo = nil
}

// chooseAddress replaces an interface or subnet in d.opt.Bind by its address.
func (d *Daemon) chooseAddress() (err error) {
	if d.address, err = address.NewFollower(d.opt.Addresses(), &d.problems, d.log); err == nil {
		d.opt.Bind = d.address.Bind()
	}
	return err
}

func (d *Daemon) rememberAddress() error {
	d.address.Remember(d.data)
	return nil
}

func (d *Daemon) openData() error {
	data, err := datadir.Open(d.opt.DataDir)
	if err != nil {
		return err
	}
	d.data = data
	d.undo = append(d.undo, func() { _ = data.Close() })
	if err := recovery.Finish(data.ForRecovery(d.log)); err != nil {
		return fmt.Errorf("data directory %s: %w", d.opt.DataDir, err)
	}
	d.member, err = data.Member()
	return err
}

// openMember opens the Raft stores if this agent is a member. It does so early, to detect damaged
// stores before other agents rely on this one.
func (d *Daemon) openMember() (err error) {
	if d.member {
		if err := consensus.Shrink(d.disk(), d.log); err != nil {
			d.log.Warn("raft.db is too large, and could not be made smaller", "error", err)
		}
		d.stores, err = hraft.OpenStores(d.data.RaftDir(), d.log)
		d.undo = append(d.undo, d.closeStores)
	}
	return err
}

// closeStores closes the stores if the agent never took them.
func (d *Daemon) closeStores() {
	if d.stores != nil {
		_ = d.stores.Close()
	}
}

// advise appends recovery advice to errors about missing or damaged data.
func (d *Daemon) advise(err error) error {
	if storage.Failed(err) {
		return err // a file that the agent cannot read now is not lost
	}
	for _, lost := range []error{datadir.ErrIncomplete, hraft.ErrDamaged, membership.ErrRecord} {
		if errors.Is(err, lost) {
			return fmt.Errorf("%w\nthe agent has deleted nothing. "+
				"If the data is lost for good, move %s away and start with an empty directory, as a new server. "+
				"If the cluster has other hosts, --join must name one that runs: "+
				"\"Data that cannot be used\" in recover.md explains the consequences", err, d.opt.DataDir)
		}
	}
	return err
}

func (d *Daemon) openPeer() error {
	at := net.JoinHostPort(d.opt.Bind, strconv.Itoa(d.opt.PeerPort))
	l, err := mtu.Listen(net.ListenConfig{}, at)
	if errors.Is(err, syscall.EADDRNOTAVAIL) {
		return fmt.Errorf("%w\n%s", err, address.NotOwn(d.opt.Bind))
	}
	if err != nil {
		return fmt.Errorf("listen for peers at %s (stop the program that uses it, or change --bind or --peer-port): %w", at, err)
	}
	d.peer = l
	d.undo = append(d.undo, func() { _ = l.Close() })
	return nil
}

func (d *Daemon) openAgent() error {
	id, err := membership.LoadServerID(d.data, rand.Reader)
	if err != nil {
		return fmt.Errorf("load the server id from %s: %w", d.opt.DataDir, err)
	}
	incarnation, err := drawIncarnation()
	if err != nil {
		return err
	}
	peerAddress := d.opt.Advertised(d.peer.Addr().(*net.TCPAddr).Port)
	handshakes := handshakelimit.NewGate(uds.DescriptorsMax(), d.log)
	if d.pool, err = d.newPool(peerAddress, incarnation, handshakes); err != nil {
		return err
	}
	host, err := d.openHost()
	if err != nil {
		return err
	}
	d.mux = link.NewMux(d.peer, id, d.trust.Accept)
	d.mux.UseGate(handshakes)
	connect := link.WithConnectTimeout(connectTCP)
	d.client = link.NewClient(link.WithDetours(connect, d.secured))
	d.self = link.NewSelf(func() link.Handler { return d.agent })
	d.undo = append(d.undo, d.client.Close, d.self.Close)

	cfg := agent.Config{
		Name: d.opt.Name, Address: peerAddress, Incarnation: incarnation, Software: d.opt.Version,
		Clock: d.kernel.clock, Wall: time.Now, Rand: rand.Reader,
		Network: d.client, Self: d.self, Detours: !d.opt.Trust().Plaintext, Gossip: poolView{d.pool}, Store: d.data.ForRecovery(d.log),
		Open: d.openWatchedStores, Transport: d.transport,
		Bootstrap: membership.DefaultConfig(), Consensus: consensus.DefaultConfig(),
		Host: d.host(), Findings: d.findings(), DialProblem: d.trust.DialProblem, NameOfStopped: d.pool.NameOfStopped,
		Gone: d.kernel.gone, Tenants: d.tenants.forAgent(), Log: d.log,
		Admit: host.limiter.Admit, Limits: host.limiter.Limits(), Policy: host.policy, Audit: host.services.Audit, Caller: host.services.Caller,
		TracerProvider: d.opt.Telemetry.TracerProvider(), Metrics: d.opt.Telemetry.Instruments(),
	}
	cfg.Joins, cfg.PreferLeader = len(d.opt.Join) > 0, d.opt.PreferLeader
	cfg.Zone, cfg.Machine = d.opt.Zone, d.opt.Machine
	if d.opt.ReplaceAfter != typed.Never {
		cfg.ReplaceAfter, cfg.ReplaceSooner = d.opt.ReplaceAfter, !d.opt.ReplaceAfterGiven
	}
	cfg.Bootstrap.Expect, cfg.Bootstrap.Initial, cfg.Bootstrap.JoinOnly = d.opt.Expect, d.opt.Initial, d.opt.JoinOnly
	cfg.Bootstrap.Forwarder, cfg.Bootstrap.ForeignTargets = d.opt.Role == options.RoleForwarder, d.pool.ForeignTargets
	cfg.Bootstrap.SilentTargets = d.pool.SilentTargets
	cfg.Consensus.HeartbeatTimeout = options.HeartbeatsMissed * d.opt.HeartbeatInterval
	cfg.Consensus.ElectionTimeout = d.opt.ElectionTimeout
	// Use the longest leader lease that Raft allows. It says how long a deposed leader may go on
	// answering from its old state, and no such answer extends or releases a hold (design section 7). A
	// shorter one would only cause needless elections on a busy host.
	cfg.Consensus.LeaderLease = cfg.Consensus.HeartbeatTimeout
	cfg.Consensus.SnapshotInterval = d.opt.SnapshotInterval
	cfg.Consensus.ApplyTimeout = max(cfg.Consensus.ApplyTimeout, 3*(cfg.Consensus.HeartbeatTimeout+cfg.Consensus.ElectionTimeout))
	d.adaptToDev(&cfg)
	if d.agent, err = agent.New(cfg); err != nil {
		return fmt.Errorf("create the agent: %w", err)
	}
	if cfg.Detours {
		d.mux.Relay(d.agent.RelaysTo, connect)
	}
	host.services.Seen, host.services.Security = d.seen, d.security
	d.serve(d.agent, service.New(d.agent, host.services))
	return nil
}

func drawIncarnation() (uint64, error) {
	var b [8]byte
	if _, err := rand.Read(b[:]); err != nil {
		return 0, fmt.Errorf("generate a random incarnation id: %w", err)
	}
	return binary.BigEndian.Uint64(b[:]) | 1, nil // 0 means none
}

// openStores opens the stores for a start of the Raft server.
func (d *Daemon) openStores() (*hraft.Stores, error) {
	if s := d.stores; s != nil {
		d.stores = nil // the agent closes them
		return s, nil
	}
	ran, err := d.data.Member()
	if err != nil {
		return nil, d.advise(err)
	}
	s, err := hraft.OpenStores(d.data.RaftDir(), d.log)
	if err != nil {
		return nil, d.advise(err)
	}
	if ran {
		return s, nil
	}
	if err := d.data.MarkMember(); err != nil {
		return nil, errors.Join(err, s.Close())
	}
	return s, nil
}

// openWatchedStores is openStores, and lets datadir.Watch know of the stores.
func (d *Daemon) openWatchedStores() (*hraft.Stores, error) {
	s, err := d.openStores()
	if err == nil {
		d.raftStores.Store(s)
	}
	return s, err
}

// transport returns Raft's transport, which uses two protocols on the peer port.
func (d *Daemon) transport(raft.ServerID) raft.Transport {
	addressOf := func(id raft.ServerID) (string, bool) { return d.pool.Address(string(id)) }
	stream := func(p link.Protocol) hraft.Stream {
		return &raftStream{Listener: d.mux.Raft(p), protocol: p, addr: d.opt.Advertised(d.peer.Addr().(*net.TCPAddr).Port), dial: d.secured(connectTCP), life: d.raftLife}
	}
	return hraft.NewTransport(hraft.Streams{Library: stream(link.RaftLibrary), Appends: stream(link.RaftAppends)}, addressOf, d.log)
}

func (d *Daemon) openSockets() (err error) {
	d.opt.WarnOfIgnoredSocketSettings()
	if d.app, err = uds.Listen(uds.Config{
		Path: unlessActivated(d.opt.Socket, d.opt.AppListener), Listener: d.opt.AppListener,
		Mode: 0o660, Group: d.opt.SocketGroup, Kernel: d.kernel.Kernel, Log: d.log,
		GRPC:     d.opt.Telemetry.GRPC(),
		Refused:  d.opt.Telemetry.Instruments().Refused,
		Register: func(g grpc.ServiceRegistrar) { api.RegisterRaftLockServer(g, d.api.Server()) },
		HTTP:     d.jsonAPI(false),
		Lines:    d.api.Lines,
		Position: d.local.Plain().Position,
		// Holders need these to keep their locks, and to give them back.
		NeverRefused: []string{api.RaftLock_Session_FullMethodName, api.RaftLock_Renew_FullMethodName, api.RaftLock_Release_FullMethodName},
	}); err != nil {
		return typed.About("--socket", fmt.Errorf("application socket (--socket): %w", err))
	}
	d.undo = append(d.undo, func() { _ = d.app.Close() })
	if d.admin, err = uds.Listen(uds.Config{
		Path: unlessActivated(d.opt.AdminSocket, d.opt.AdminListener), Listener: d.opt.AdminListener,
		Mode: 0o600, Kernel: d.kernel.Kernel, Log: d.log,
		GRPC:     d.opt.Telemetry.GRPC(),
		Refused:  d.opt.Telemetry.Instruments().Refused,
		Register: d.registerAdmin,
	}); err != nil {
		return typed.About("--admin-socket", fmt.Errorf("administrator's socket (--admin-socket): %w", err))
	}
	d.undo = append(d.undo, func() { _ = d.admin.Close() })
	d.sockets = []socketFile{
		newSocketFile(d.app.Addr(), d.opt.AppListener != nil, "raftlock.socket"),
		newSocketFile(d.admin.Addr(), d.opt.AdminListener != nil, "raftlock-admin.socket"),
	}
	return nil
}

func (d *Daemon) registerAdmin(g grpc.ServiceRegistrar) {
	if d.agent == nil {
		d.api.RegisterTenantAdmin(g)
		return
	}
	server := &admin.Server{
		Admin: service.NewAdmin(d.api), Recovery: d.agent.Recovery(), Bootstrap: d.agent.Bootstrap(), Reach: d.agent.Reach,
		Starting: d.agent.Starting, Log: d.log,
	}
	api.RegisterAdminServer(g, server)
	api.RegisterFoundingServer(g, server)
}

// unlessActivated returns path, or "" if systemd has already passed a listener (socket activation).
func unlessActivated(path string, activated net.Listener) string {
	if activated != nil {
		return ""
	}
	return path
}

func (d *Daemon) openMetrics() error {
	if d.opt.MetricsAddr == "" {
		return nil
	}
	l, err := net.Listen("tcp", d.opt.MetricsAddr)
	if err != nil {
		return fmt.Errorf("listen for metrics at %s (change --metrics-addr, or stop the program that uses it): %w", d.opt.MetricsAddr, err)
	}
	d.undo = append(d.undo, func() { _ = l.Close() })
	d.metrics = metricsServerOf(l, httpapi.Monitoring(d.httpConfig(true)), d.log)
	return nil
}

func (d *Daemon) openHTTP() error {
	if d.opt.HTTP == "" {
		return nil
	}
	l, err := net.Listen("tcp", d.opt.HTTP)
	if err != nil {
		return fmt.Errorf("listen for HTTP at %s (change --http, or stop the program that uses it): %w", d.opt.HTTP, err)
	}
	d.http = serverOf(l, d.jsonAPI(true), d.log, d.opt.Telemetry.Instruments().Refused)
	return nil
}

// part is a component that Run runs in its own goroutine.
type part struct {
	name   string
	cancel context.CancelFunc
	done   chan struct{}
	err    error
}

// Run runs the agent until ctx ends, and then returns nil. If a part of the agent fails,
// Run stops the rest and returns the error. It is called once, and closes everything that Open opened.
func (d *Daemon) Run(ctx context.Context) error {
	asked := ctx
	ctx, failed := context.WithCancelCause(ctx)
	defer failed(nil)
	// Each part has its own context, so that cancelling ctx does not stop all parts at once. The
	// shutdown below cancels them in order.
	begin := func(name string, run func(context.Context) error) *part {
		own, cancel := context.WithCancel(context.WithoutCancel(ctx))
		p := &part{name: name, cancel: cancel, done: make(chan struct{})}
		go func() {
			defer close(p.done)
			if err := run(own); err != nil && own.Err() == nil {
				p.err = fmt.Errorf("%s: %w", name, err)
			} else if err != nil {
				d.log.Warn("component did not stop cleanly", "part", name, "error", err)
			}
			failed(p.err)
		}()
		return p
	}
	var pool, network, monitors []*part
	started := []any{"name", d.opt.Name, "version", d.opt.Version, "socket", d.app.Addr()}
	if d.agent != nil {
		pool = []*part{begin("gossip", d.pool.Run)}
		network = []*part{
			begin("keys", d.watchKeys),
			begin("peer port", d.mux.Run),
			begin("peer service", func(ctx context.Context) error {
				return link.Serve(ctx, d.mux.Links(), d.agent)
			}),
		}
		monitors = []*part{begin("address", d.address.Run)}
		started = append(started, "peer", d.opt.Advertised(d.peer.Addr().(*net.TCPAddr).Port), key.Node, d.agent.ServerID())
	}
	core := []*part{
		begin("agent", d.local.Run),
		begin("quick start", d.hurry),
		begin("application socket", d.app.Run),
		begin("administrator's socket", d.admin.Run),
	}
	if d.rules != nil {
		core = append(core, begin("policy", d.rules.Run), begin("kept locks", d.followKept))
	}
	if d.tenants != nil {
		core = append(core, begin("tenants' port", d.serveTenants))
	}
	if d.http != nil {
		core = append(core, begin("HTTP", d.http.run))
		d.log.Info("serving HTTP", key.Address, d.http.listener.Addr().String(), "writes", d.opt.HTTPWrites)
	}
	if d.metrics != nil {
		core = append(core, begin("metrics", d.metrics.run))
		d.log.Info("serving metrics", key.Address, d.metrics.listener.Addr().String())
	}
	monitors = append(monitors, begin("health", d.reportHealth), begin("watchdog", d.feedWatchdog), begin("status", d.updateStatus), begin("socket files", d.watchSockets))
	monitors = append(monitors, begin("files for a restart", d.watchRestart))
	d.log.Info("started", started...)
	d.notify("READY=1")

	<-ctx.Done()
	if asked.Err() != nil {
		d.log.Info("stopping")
	} else {
		d.logFailure(context.Cause(ctx))
	}
	d.notify("STOPPING=1")
	end(monitors)
	if d.agent != nil {
		d.handOver()
	}
	// Leaving the gossip pool takes half a second, so do it while the sockets are still open. That
	// keeps the applications' downtime short.
	end(pool)
	d.awaitHolders()
	d.finishTries()
	defer time.AfterFunc(raftStopGrace, d.cutRaft).Stop()
	end(core)
	d.api.Wait()
	if d.client != nil {
		d.client.Close()
		d.self.Close()
	}
	if d.resolver != nil {
		d.resolver.Close()
	}
	for i := len(network) - 1; i >= 0; i-- {
		end(network[i : i+1])
	}
	var errs []error
	for _, p := range slices.Concat(pool, network, core, monitors) {
		errs = append(errs, p.err)
	}
	d.closeStores()
	errs = append(errs, d.data.Close())
	d.log.Info("stopped")
	return errors.Join(errs...)
}

// logFailure logs the error with which a part has ended the agent.
func (d *Daemon) logFailure(err error) {
	if errors.Is(err, ErrStartAgain) || errors.Is(err, address.ErrChanged) { // the next start is the cure
		d.log.Info("stopping", key.Reason, err)
	} else {
		d.log.Error("stopping", key.Error, err)
	}
}

func end(parts []*part) {
	for _, p := range parts {
		p.cancel()
	}
	for _, p := range parts {
		<-p.done
	}
}

// handOver transfers leadership to another voter, to avoid an election. A failure does not prevent
// the shutdown: there may be no other voter.
func (d *Daemon) handOver() {
	ctx, cancel := context.WithTimeout(context.Background(), transferTimeout) // Run's context is already cancelled
	defer cancel()
	if err := d.agent.HandOver(ctx); err != nil {
		d.log.Info("could not transfer leadership before stopping", "error", err)
	}
}

// awaitHolders delays the shutdown for up to opt.AwaitHolders while processes hold or wait for
// locks. If they are being stopped too, the agent can still release their locks.
func (d *Daemon) awaitHolders() {
	if d.opt.AwaitHolders == nil {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), d.opt.AwaitHolders()) // Run's context is already cancelled
	defer cancel()
	d.local.Sessions().AwaitHolders(ctx)
}

// finishTries delays the shutdown for up to a second while plain tries are in flight.
func (d *Daemon) finishTries() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second) // Run's context is already cancelled
	defer cancel()
	d.local.Plain().FinishTries(ctx)
}
