package options

import (
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/raftlock/raftlock/agent/cluster/membership"
	"github.com/raftlock/raftlock/agent/daemon/address"
	"github.com/raftlock/raftlock/agent/daemon/policyfile"
	"github.com/raftlock/raftlock/agent/trust"
	"github.com/raftlock/raftlock/gossip"
	"github.com/raftlock/raftlock/internal/typed"
	"github.com/raftlock/raftlock/uds"
)

// zoneBytesMax is the maximum length of a zone name.
const zoneBytesMax = 100

// machineBytesMax is the maximum length of a machine's name, which is that of a Kubernetes node's.
const machineBytesMax = 253

// replaceAfterMin is the minimum of --replace-after, so that a restart does not get a voter
// replaced.
const replaceAfterMin = 5 * time.Second

// Validate returns everything that is wrong in one error, and says for each problem what
// to change.
func (o Options) Validate() error {
	errs := o.ExposedSecrets()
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
	o.validateLimits(bad)
	if o.PolicyFile != "" {
		errs = append(errs, policyfile.Check(o.PolicyFile))
	}
	if o.validateTenant(bad); o.Role == RoleTenant {
		o.Join = nil // only the name is left to check
		return errors.Join(errors.Join(errs...), o.validateGossip())
	}
	o.validateNetwork(bad)
	o.validateTenantPort(bad)
	o.validateFounding(bad)
	validatePlace(bad, "--zone", o.Zone, zoneBytesMax)
	validatePlace(bad, "--machine", o.Machine, machineBytesMax)
	o.validateTimings(bad)
	return errors.Join(errors.Join(errs...), o.validateKeys(), o.validateGossip())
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
	for _, remark := range slices.Concat(policyfile.Remarks(o.PolicyFile), o.tenantsRemarks()) {
		remarks = append(remarks, errors.New(remark))
	}
	remarks = slices.Concat(remarks, o.Trust().Warnings(), trust.ServerCertificateWarnings(o.TenantPort.Cert, o.TenantPort.Key))
	if !o.Dev && o.Role != RoleTenant {
		remarks = append(remarks, o.Addresses().Remarks()...)
	}
	if o.Role != RoleTenant && o.TokenFile != "" {
		remarks = append(remarks, typed.Flagf("--token-file", "is ignored without --role tenant"))
	}
	if o.Dev || o.Role == RoleTenant || membership.Belongs(checkedData(o.DataDir)) {
		return remarks
	}
	if why := membership.Misnamed(o.Name, o.Initial); why != nil {
		remarks = append(remarks, typed.About("--initial", errors.New(why.Text)))
	}
	if o.Expect == 1 {
		return remarks
	}
	if host, _, _ := strings.Cut(o.Name, "."); host == "localhost" {
		remarks = append(remarks, typed.Flagf("--name", "is %q, as on every host that was given no name: each agent needs a unique name", o.Name))
	}
	if bind, err := o.Addresses().Resolve(); err == nil && bind.IsLoopback() && len(o.Join) == 0 {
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
	bind, err := o.Addresses().Resolve()
	if errors.Is(err, address.ErrNoMatch) {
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

// CanStartWith reports whether a new cluster may have this many voters.
func CanStartWith(voters int) bool { return voters == 1 || voters == 3 || voters == 5 }

func (o Options) validateFounding(bad complain) {
	bad(o.Role != RoleAuto && o.Role != RoleForwarder, "--role", "%q: give auto, forwarder or tenant", o.Role)
	bad(!CanStartWith(o.Expect), "--expect", "%d: the initial number of voters must be 1, 3 or 5, and the same on every agent", o.Expect)
	bad(o.Dev && o.Expect != 1, "--dev", "runs a single agent: remove either --expect %d or --dev", o.Expect)
	bad(o.Dev && o.JoinOnly, "--join-only", "waits for raftlock admin init, but --dev founds a cluster of its own: remove one of the two")
	bad(o.Dev && o.Role == RoleForwarder, "--dev", "runs a single voter: remove either --role forwarder or --dev")
	switch n := len(o.Initial); {
	case n == 1:
		bad(o.Expect != 1, "--initial", "lists only %.80q: name all 3 or 5 voters or, for a single voter, also give --expect 1", o.Initial[0])
	case CanStartWith(n):
		bad(n != o.Expect, "--expect", "is %d, but --initial lists %d agents: the numbers must match", o.Expect, n)
	default:
		bad(n > 0, "--initial", "lists %d agents, but a cluster starts with 1, 3 or 5 voters: name only those, and the other agents join them", n)
	}
	listed := map[string]bool{}
	for _, name := range o.Initial {
		bad(name == "" || listed[name], "--initial", "has the duplicate or empty name %q: name each agent once", name)
		listed[name] = true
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

func (o Options) validateTimings(bad complain) {
	bad(o.ReplaceAfter != typed.Never && o.ReplaceAfter < replaceAfterMin,
		"--replace-after", "%s would replace voters that only restart: give %s or more, or off", o.ReplaceAfter, replaceAfterMin)
	bad(o.HeartbeatInterval < time.Millisecond || o.HeartbeatInterval > time.Minute, "--heartbeat-interval", "%s: give 1ms to 1m", o.HeartbeatInterval)
	bad(o.ElectionTimeout < HeartbeatsMissed*o.HeartbeatInterval,
		"--election-timeout", "%s is below ten times --heartbeat-interval %s: raise it to %s, or lower the interval",
		o.ElectionTimeout, o.HeartbeatInterval, HeartbeatsMissed*o.HeartbeatInterval)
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
