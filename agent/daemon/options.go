package daemon

import (
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/raftlock/raftlock/agent/cluster/membership"
	"github.com/raftlock/raftlock/agent/local/audit"
	"github.com/raftlock/raftlock/gossip"
	"github.com/raftlock/raftlock/internal/typed"
	"github.com/raftlock/raftlock/telemetry"
	"github.com/raftlock/raftlock/uds"
	"github.com/raftlock/raftlock/uds/limit"
)

// The roles of Options.Role.
const (
	// RoleAuto: the cluster decides whether the agent is a voter, a standby or a forwarder.
	RoleAuto = "auto"
	// RoleForwarder: never a voter.
	RoleForwarder = "forwarder"
	// RoleTenant: a sidecar that the cluster does not trust. It has no key, gossip or peer port.
	RoleTenant = "tenant"
)

// heartbeatsMissed is the ratio of Raft's heartbeat timeout to HeartbeatInterval. A Raft
// leader sends a heartbeat after a tenth to a fifth of that timeout.
const heartbeatsMissed = 10

// zoneBytesMax is the maximum length of a zone name.
const zoneBytesMax = 100

// machineBytesMax is the maximum length of a machine's name, which is that of a Kubernetes node's.
const machineBytesMax = 253

// replaceAfterMin is the minimum of --replace-after, so that a restart does not get a voter
// replaced.
const replaceAfterMin = 5 * time.Second

// Options configure one agent. Start from DefaultOptions.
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
	ReplaceAfter Delay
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
	TenantPort TenantPortOptions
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
	// test: the agent accepts faults. Only RunTest sets it.
	test bool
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
	// agent then leaves the socket files, their owners and their modes alone. Open takes ownership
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

// DefaultOptions returns the defaults of the daemon. The caller must set Log.
func DefaultOptions() Options {
	name, err := os.Hostname()
	if err != nil {
		name = "" // Validate reports the missing name
	}
	return Options{
		Name: name, DataDir: "/var/lib/raftlock", Socket: "/run/raftlock.sock", AdminSocket: "/run/raftlock-admin.sock",
		Bind: "127.0.0.1", GossipPort: gossip.DefaultConfig().Port, PeerPort: 7950,
		Expect: 5, JoinOnly: true, Role: RoleAuto, ReplaceAfter: Delay(10 * time.Minute),
		LimitRate: limit.RateDefault, LimitBurst: limit.BurstDefault, LimitConcurrent: limit.ConcurrentDefault,
		ElectionTimeout: time.Second, HeartbeatInterval: 75 * time.Millisecond, SnapshotInterval: 2 * time.Minute,
	}
}

// DevOptions returns the options for a cluster of this host alone, which keeps its state
// under dir.
func DevOptions(dir string) Options {
	o := DefaultOptions()
	o.Dev, o.Expect, o.JoinOnly = true, 1, false
	o.GossipPort, o.PeerPort = 0, 0 // random ports, so that no other agent finds this one
	o.DataDir = filepath.Join(dir, "data")
	o.Socket, o.AdminSocket = filepath.Join(dir, "raftlock.sock"), filepath.Join(dir, "admin.sock")
	return o
}

// Validate returns everything that is wrong in one error, and says for each problem what
// to change.
func (o Options) Validate() error {
	errs := o.exposedSecrets()
	bad := func(is bool, flag, format string, args ...any) {
		if is && flag == "" {
			errs = append(errs, fmt.Errorf(format, args...))
		} else if is {
			errs = append(errs, typed.Flagf(flag, format, args...))
		}
	}
	bad(o.DataDir == "", "--data-dir", "is empty: give a directory that only this agent uses")
	bad(o.DataDirSize != noSize && o.DataDirSize < dataDirSizeMin, "--data-dir-size", "%s: give %s or more, or off", o.DataDirSize, dataDirSizeMin)
	o.validateSockets(bad)
	o.validateGroup(bad)
	o.validateMetricsLocks(bad)
	if o.validateTenant(bad); o.Role == RoleTenant {
		o.validateLimits(bad)
		o.Join = nil // only the name is left to check
		return errors.Join(errors.Join(errs...), o.validatePolicy(), o.validateGossip())
	}
	o.validateNetwork(bad)
	o.validateTenantPort(bad)
	o.validateFounding(bad)
	validatePlace(bad, "--zone", o.Zone, zoneBytesMax)
	validatePlace(bad, "--machine", o.Machine, machineBytesMax)
	o.validateReplacing(bad)
	o.validateTimings(bad)
	o.validateLimits(bad)
	return errors.Join(errors.Join(errs...), o.validateKeys(), o.validatePolicy(), o.validateGossip())
}

// validateGroup checks that the group for the application socket exists, and that a socket from
// systemd has it.
func (o Options) validateGroup(bad complain) {
	if o.SocketGroup == "" {
		return
	}
	if o.AppListener != nil {
		err := o.CheckActivatedGroup(o.AppListener.Addr().String())
		bad(err != nil, "", "%w", err)
		return
	}
	_, err := uds.GroupID(o.SocketGroup)
	bad(err != nil, "--socket-group", "%q: %v", o.SocketGroup, err)
}

// validateGossip validates the name and the join targets with package gossip. The addresses below
// are placeholders: validateNetwork checks the real ones.
func (o Options) validateGossip() error {
	c := gossip.DefaultConfig()
	c.Name, c.Join = o.Name, o.Join
	c.Bind, c.PeerAddress, c.Log = "127.0.0.1", "127.0.0.1:7950", slog.New(slog.DiscardHandler)
	return c.Validate()
}

// Remarks returns warnings about options that are valid but probably mistakes: policy rules that
// have no effect, unusable addresses and, if the agent has no cluster yet, settings that keep it from joining one.
func (o Options) Remarks() (remarks []error) {
	for _, remark := range slices.Concat(o.policyRemarks(), o.tenantsRemarks()) {
		remarks = append(remarks, errors.New(remark))
	}
	remarks = append(remarks, o.metricsLocksRemarks()...)
	remarks = append(remarks, o.keyRemarks()...)
	remarks = append(remarks, o.addressRemarks()...)
	if o.Role != RoleTenant && o.TokenFile != "" {
		remarks = append(remarks, typed.Flagf("--token-file", "is ignored without --role tenant"))
	}
	if o.Dev || o.Role == RoleTenant || membership.Belongs(&dataDir{path: o.DataDir}) {
		return remarks
	}
	if why := membership.Misnamed(o.Name, o.Initial); why != "" {
		remarks = append(remarks, typed.About("--initial", errors.New(why)))
	}
	if o.Expect == 1 {
		return remarks
	}
	if host, _, _ := strings.Cut(o.Name, "."); host == "localhost" {
		remarks = append(remarks, typed.Flagf("--name", "is %q, as on every host that was given no name: each agent needs a unique name", o.Name))
	}
	if bind, err := o.resolveBind(); err == nil && bind.IsLoopback() && len(o.Join) == 0 {
		remarks = append(remarks, typed.Flagf("--expect", "%d waits for that many agents, but --join names none, and --bind %s keeps other hosts out: "+
			"give both, or --expect 1 for a cluster of this host alone. To try it out, start it with --dev", o.Expect, o.Bind))
	}
	return remarks
}

// complain records an error if is holds. The text follows the flag, which is empty if a wrapped error has one.
type complain func(is bool, flag, format string, args ...any)

func (o Options) validateSockets(bad complain) {
	// A path in the kernel's sockaddr_un has at most 107 bytes, and a NUL at its end.
	for _, s := range []struct{ flag, path string }{{"--socket", o.Socket}, {"--admin-socket", o.AdminSocket}} {
		bad(s.path == "", s.flag, "is empty: give a path")
		bad(len(s.path) > 107, s.flag, "%q has %d bytes, but a socket path may have at most 107", s.path, len(s.path))
	}
	bad(o.Socket != "" && o.Socket == o.AdminSocket, "--socket", "and --admin-socket are both %q: give two paths", o.Socket)
	bad(o.HTTPWrites && o.HTTP == "", "--http-writes", "without --http: set --http too, or remove --http-writes")
	host, _, err := net.SplitHostPort(o.HTTP)
	bad(o.HTTP != "" && err != nil, "--http", "%q: give host:port, such as 127.0.0.1:7951", o.HTTP)
	bad(o.HTTP != "" && err == nil && !loopback(host),
		"--http", "%q is not on loopback: it has no access control, so give 127.0.0.1:PORT and put your own proxy in front. For metrics and probes, use --metrics-addr", o.HTTP)
}

func (o Options) validateNetwork(bad complain) {
	bind, err := o.resolveBind()
	if errors.Is(err, errNoAddress) {
		err = nil // the address may come later, and the checks below assume that others can reach it
	}
	bad(err != nil, "", "%w", err)
	advertise, aerr := netip.ParseAddr(o.Advertise)
	bad(o.Advertise != "" && aerr != nil, "--advertise", "%q is not an IP address: give the address at which other agents reach this host, without a port", o.Advertise)
	bad(aerr == nil && advertise.IsUnspecified(), "--advertise", "%s is a wildcard: give the address at which other agents reach this host", o.Advertise)
	bad(err == nil && bind.IsUnspecified() && o.Advertise == "",
		"--bind", "%s is a wildcard: set --advertise to the address at which other agents reach this host", o.Bind)
	bad(o.Dev && err == nil && !bind.IsLoopback(), "--dev", "listens on loopback only: remove either --bind %s or --dev", o.Bind)
	for _, p := range []struct {
		flag string
		port int
	}{{"--gossip-port", o.GossipPort}, {"--peer-port", o.PeerPort}} {
		bad(p.port < 0 || p.port > 65535, p.flag, "%d: give a port from 1 to 65535", p.port)
	}
	bad(o.GossipPort != 0 && o.GossipPort == o.PeerPort, "--gossip-port", "and --peer-port are both %d: both use TCP, so give two ports", o.GossipPort)
	if _, port, err := net.SplitHostPort(o.HTTP); err == nil && port != "0" {
		_, err := net.LookupPort("tcp", port)
		bad(err != nil, "--http", "%q: give a port from 1 to 65535", o.HTTP)
		bad(port == strconv.Itoa(o.PeerPort) || port == strconv.Itoa(o.GossipPort), "--http", "%s has the same port as --peer-port or --gossip-port: give another one", o.HTTP)
	}
	bad(o.Dev && len(o.Join) > 0, "--dev", "runs a single agent: remove either --join or --dev")
	if o.MetricsAddr != "" {
		o.validateMetricsAddr(bad)
	}
}

func (o Options) validateMetricsAddr(bad complain) {
	_, text, _ := net.SplitHostPort(o.MetricsAddr)
	port, err := strconv.ParseUint(text, 10, 16)
	bad(err != nil, "--metrics-addr", "%q: give host:port with a port up to 65535, such as 10.0.0.1:7952, or :7952 for all addresses of this host", o.MetricsAddr)
	_, httpPort, _ := net.SplitHostPort(o.HTTP)
	for _, other := range [][2]string{{"--gossip-port", strconv.Itoa(o.GossipPort)}, {"--peer-port", strconv.Itoa(o.PeerPort)}, {"--http", httpPort}} {
		bad(port != 0 && text == other[1], "--metrics-addr", "%s has the same port as %s: give another one, such as 7952", o.MetricsAddr, other[0])
	}
}

func (o Options) validateFounding(bad complain) {
	bad(o.Role != RoleAuto && o.Role != RoleForwarder, "--role", "%q: give auto, forwarder or tenant", o.Role)
	bad(o.Expect != 1 && o.Expect != 3 && o.Expect != 5, "--expect", "%d: the initial number of voters must be 1, 3 or 5, and the same on every agent", o.Expect)
	bad(o.Dev && o.Expect != 1, "--dev", "runs a single agent: remove either --expect %d or --dev", o.Expect)
	bad(o.Dev && o.JoinOnly, "--join-only", "waits for raftlock admin init, but --dev founds a cluster of its own: remove one of the two")
	bad(o.Dev && o.Role == RoleForwarder, "--dev", "runs a single voter: remove either --role forwarder or --dev")
	bad(len(o.Initial) > 0 && len(o.Initial) != o.Expect, "--expect", "is %d, but --initial lists %d agents: the numbers must match", o.Expect, len(o.Initial))
	for i, name := range o.Initial {
		bad(name == "" || slices.Contains(o.Initial[:i], name), "--initial", "has the duplicate or empty name %q: name each agent once", name)
	}
	bad(o.Role == RoleForwarder && slices.Contains(o.Initial, o.Name), "--initial", "lists this agent (%s) as a voter, but --role forwarder never votes: remove --initial if the cluster is already founded, and --role forwarder otherwise", o.Name)
	bad(o.Role == RoleForwarder && o.PreferLeader, "--prefer-leader", "is for agents that may vote, but --role forwarder never votes: remove one of the two flags")
	bad(o.Role == RoleForwarder && len(o.Join) == 0, "--role", "forwarder needs --join: give the gossip address of another agent")
}

// validatePlace checks the name of a zone or a machine. Tables print it as one column.
func validatePlace(bad complain, flag, name string, bytesMax int) {
	bad(len(name) > bytesMax, flag, "has %d bytes: give at most %d", len(name), bytesMax)
	bad(strings.ContainsFunc(name, func(r rune) bool { return !unicode.IsGraphic(r) || unicode.IsSpace(r) }), flag, "%q must be one word, without spaces or control characters", name)
	bad(!utf8.ValidString(name), flag, "%q is not UTF-8: save the settings as UTF-8, or use only ASCII", name)
}

func (o Options) validateReplacing(bad complain) {
	bad(o.ReplaceAfter != never && o.ReplaceAfter < Delay(replaceAfterMin),
		"--replace-after", "%s would replace voters that only restart: give %s or more, or off", o.ReplaceAfter, replaceAfterMin)
}

func (o Options) validateTimings(bad complain) {
	bad(o.HeartbeatInterval < time.Millisecond || o.HeartbeatInterval > time.Minute, "--heartbeat-interval", "%s: give 1ms to 1m", o.HeartbeatInterval)
	bad(o.ElectionTimeout < heartbeatsMissed*o.HeartbeatInterval,
		"--election-timeout", "%s is below ten times --heartbeat-interval %s: raise it to %s, or lower the interval",
		o.ElectionTimeout, o.HeartbeatInterval, heartbeatsMissed*o.HeartbeatInterval)
	bad(o.ElectionTimeout > 10*time.Minute, "--election-timeout", "%s: give at most 10m", o.ElectionTimeout)
	bad(o.SnapshotInterval < time.Second, "--snapshot-interval", "%s: give 1s or more", o.SnapshotInterval)
}

func loopback(host string) bool {
	if host == "localhost" {
		return true
	}
	ip, err := netip.ParseAddr(host)
	return err == nil && ip.IsLoopback()
}

// advertised returns the address at which other agents reach a port of this agent.
func (o Options) advertised(port int) string {
	host := o.Advertise
	if host == "" {
		host = o.Bind
	}
	return net.JoinHostPort(host, strconv.Itoa(port))
}
