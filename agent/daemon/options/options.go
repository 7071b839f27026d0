package options

import (
	"cmp"
	"context"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"time"

	"github.com/raftlock/raftlock/agent/daemon/address"
	"github.com/raftlock/raftlock/agent/local/audit"
	"github.com/raftlock/raftlock/gossip"
	"github.com/raftlock/raftlock/internal/telemetry"
	"github.com/raftlock/raftlock/uds/limit"
)

// The roles of Options.Role.
const (
	// RoleAuto: the cluster decides whether the agent is a voter, a standby or a forwarder.
	RoleAuto = "auto"
	// RoleForwarder: Never a voter.
	RoleForwarder = "forwarder"
	// RoleTenant: a sidecar that the cluster does not trust. It has no key, gossip or peer port.
	RoleTenant = "tenant"
)

// HeartbeatsMissed is the ratio of Raft's heartbeat timeout to HeartbeatInterval. A Raft
// leader sends a heartbeat after a tenth to a fifth of that timeout.
const HeartbeatsMissed = 10

// Options configure one agent. Start from Default.
type Options struct {
	// Name is unique among the agents. The default is the name of the host.
	Name string
	// DataDir belongs to this agent alone. If it is emptied, the agent is a new server.
	DataDir string
	// DataDirSize is the most that DataDir may take, for a quota that the file system does not report.
	DataDirSize Size
	// Socket is the path of the application socket. SocketGroup is the socket's group, by name or
	// gid; if empty, the agent's default group.
	Socket, SocketGroup string
	// AdminSocket is the path of the administrator's socket.
	AdminSocket string
	// Bind is the IP address on which the peer and gossip ports listen, or an interface or subnet
	// that has this address. Advertise is the address that other agents connect to; the default is Bind.
	Bind, Advertise string
	// GossipPort is used with UDP and TCP, PeerPort with TCP; 0 takes any free port.
	GossipPort, PeerPort int
	// Join lists seed agents for gossip, as host or host:port.
	Join []string
	// Expect is the number of voters with which a new cluster starts. It must be the same
	// on every agent.
	Expect int
	// Initial names the agents that bootstrap a new cluster. If it is empty, any agents may.
	Initial []string
	// JoinOnly: this agent takes part in founding a cluster only on an administrator's order.
	JoinOnly bool
	// Role is RoleAuto, RoleForwarder or RoleTenant.
	Role string
	// These are for RoleTenant, whose Join lists the servers' ports for tenants. TokenFile is read
	// for each login. ServerPins are the certificates that a server may have. Prefix is put before
	// lock names if PrefixGiven is set; otherwise the tenant's first prefix is.
	TokenFile   string
	ServerPins  []string
	Prefix      string
	PrefixGiven bool
	// Zone says where the host is: a data center, a room or a rack. Voters are spread over
	// the zones. Empty: unknown.
	Zone string
	// Machine names the Kubernetes node or hypervisor that this agent may share with others. It moves
	// no vote, and is only for warnings. Empty: the agent has a machine of its own.
	Machine string
	// PreferLeader makes a leader without this setting hand over to this agent, if it votes.
	PreferLeader bool
	// ReplaceAfter is how long a voter must be unreachable before another agent replaces it. The
	// leader's setting applies.
	ReplaceAfter time.Duration
	// ReplaceAfterGiven is true if the operator set ReplaceAfter. If not, an unreachable voter is
	// replaced early when it keeps a starting agent from becoming ready.
	ReplaceAfterGiven bool
	// AwaitHolders, if not nil, is called when the agent stops. It returns how long to keep serving
	// while processes hold or wait for locks.
	AwaitHolders func() time.Duration
	// KeyFile holds the shared keys with which agents authenticate each other. All agents have the
	// same file. Without one, the agent works with no other, unless InsecurePlaintext is set.
	KeyFile string
	// InsecurePlaintext also accepts agents without a key. Danger: everybody who can reach
	// the ports is trusted, and what such agents send and receive is not encrypted.
	// RequireKey overrides it.
	InsecurePlaintext, RequireKey bool
	// TLSCert, TLSKey and TLSCA are the PEM files for mutual TLS between agents: this agent's
	// certificate, its private key, and the CA bundle. TLSPeerName is the DNS name or URI that
	// every agent's certificate must have. TLSAcceptKey also accepts agents that have only the
	// shared key.
	TLSCert, TLSKey, TLSCA, TLSPeerName string
	TLSAcceptKey                        bool
	// TenantPort is for servers that accept tenants' sidecars.
	TenantPort TenantPort
	// PolicyFile says who may take, read and force-release which locks. Without one, everybody
	// who can open the application socket may take and read every lock.
	PolicyFile string
	// HTTP is a loopback host:port that serves health, metrics and reads; empty: none.
	HTTP string
	// HTTPWrites lets the HTTP listener acquire, renew and release locks. Danger: every user of
	// this host can then do so, even without access to the socket, and all count as one user.
	HTTPWrites bool
	// MetricsAddr is any host:port. It serves only metrics and health; empty: none.
	MetricsAddr string
	// MetricsLocks names the locks that have metrics of their own, each item as label=pattern. The caller
	// gives MetricsPatterns to Telemetry.
	MetricsLocks []string
	// Per-user limits: LimitRate is requests per second, LimitBurst the burst size, and
	// LimitConcurrent the requests in flight, including waits for a lock. Releases, cancels,
	// session ends and heartbeats are never refused.
	LimitRate, LimitBurst, LimitConcurrent Limit
	// ElectionTimeout is how long a Raft candidate waits for votes.
	ElectionTimeout time.Duration
	// HeartbeatInterval is the shortest pause between two heartbeats of a Raft leader;
	// the longest is twice that. If a follower hears nothing for ten intervals, it starts
	// an election.
	HeartbeatInterval time.Duration
	// SnapshotInterval is how often a voter checks whether it should take a snapshot.
	SnapshotInterval time.Duration
	// Dev: the cluster is this host alone, on loopback.
	Dev bool
	// Demo: the agent belongs to a demo, whose tokens begin at 1.
	Demo bool
	// Test: the agent accepts faults. Only daemon.RunTest sets it.
	Test bool
	// Reached, if not nil, is called once, when the sockets are served and a leader is first
	// reachable. It must return quickly, because it blocks health reporting.
	Reached func()
	// KeyIsCredential is set if KeyFile is in the directory of credentials, which systemd and the
	// chart show only to the agent.
	KeyIsCredential bool
	// InContainer allows secrets that others could read on a host.
	InContainer bool
	// ServiceGroup, if not 0, is the group in which the agent will run. Without it, that is this process's group.
	ServiceGroup int
	// UnitGroup, if set, is the group of the socket that systemd will pass, by name or number.
	UnitGroup string
	// AppListener and AdminListener, if not nil, are served instead of Socket and AdminSocket. The
	// agent then leaves the socket files, their owners and their modes alone. daemon.Open takes ownership
	// of the listeners, even if it fails.
	AppListener, AdminListener net.Listener
	// Notify, if not nil, reports the agent's state to a service manager, in the format
	// of sd_notify(3). It is called from several goroutines.
	Notify func(state string) error
	// Watchdog, if not zero, is the service manager's watchdog timeout. The agent pings the
	// watchdog through Notify unless one of its components hangs.
	Watchdog time.Duration
	// Telemetry receives this agent's metrics and traces. If it is nil, both are off, and so is
	// /metrics. The caller shuts it down after Run.
	Telemetry *telemetry.Telemetry
	// Audit records the lock events of this host's applications. If it is nil, nothing is recorded.
	// The caller closes it after Run.
	Audit *audit.Log
	// AuditPath is the file of Audit. The agent checks that the next start could open it.
	AuditPath string
	// UnitDirectories are those that systemd creates for the agent's user before each start.
	UnitDirectories []string
	// Version is the software version, for display.
	Version string
	Log     *slog.Logger
}

// Default returns the defaults of the daemon. The caller must set Log.
func Default() Options {
	name, _ := os.Hostname() // Validate reports a missing name
	return Options{
		Name: name, DataDir: "/var/lib/raftlock", Socket: "/run/raftlock.sock", AdminSocket: "/run/raftlock-admin.sock",
		Bind: "127.0.0.1", GossipPort: gossip.DefaultConfig().Port, PeerPort: 7950,
		Expect: 5, JoinOnly: true, Role: RoleAuto, ReplaceAfter: 10 * time.Minute,
		LimitRate: limit.RateDefault, LimitBurst: limit.BurstDefault, LimitConcurrent: limit.ConcurrentDefault,
		ElectionTimeout: time.Second, HeartbeatInterval: 75 * time.Millisecond, SnapshotInterval: 2 * time.Minute,
	}
}

// Dev returns the options for a cluster of this host alone, which keeps its state
// under dir.
func Dev(dir string) Options {
	o := Default()
	o.Dev, o.Expect, o.JoinOnly = true, 1, false
	o.GossipPort, o.PeerPort = 0, 0 // random ports, so that no other agent finds this one
	o.DataDir = filepath.Join(dir, "data")
	o.Socket, o.AdminSocket = filepath.Join(dir, "raftlock.sock"), filepath.Join(dir, "admin.sock")
	return o
}

// Addresses returns the options that say where the agent listens. A tenant's sidecar ignores them.
func (o Options) Addresses() address.Settings {
	return address.Settings{Bind: o.Bind, Advertise: o.Advertise, DataDir: o.DataDir, Join: o.Join}
}

// AwaitAddress is address.Settings.Await, for the roles that listen.
func (o Options) AwaitAddress(ctx context.Context) {
	if o.Role != RoleTenant {
		o.Addresses().Await(ctx, o.Log)
	}
}

// Advertised returns the address at which other agents reach a port of this agent.
func (o Options) Advertised(port int) string {
	return net.JoinHostPort(cmp.Or(o.Advertise, o.Bind), strconv.Itoa(port))
}
