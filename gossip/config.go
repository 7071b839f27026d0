package gossip

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/raftlock/raftlock/internal/handshakelimit"
	"github.com/raftlock/raftlock/internal/typed"
)

const (
	// defaultPort is the gossip port if no other one is configured.
	defaultPort = 7946
	// joinTargetsMax limits the list of join targets, each of which has three goroutines.
	joinTargetsMax = 64
	// hostBytesMax is the longest host name that DNS allows.
	hostBytesMax = 253
)

// Config is the configuration of a Pool. Start from DefaultConfig.
type Config struct {
	// Name is the name of this agent. It must be unique in the pool and have 1 to 128
	// bytes, all of them printable, without spaces and slashes. If two living agents
	// have the same name, a warning is logged, and the Members of other agents have
	// only the newer one.
	Name string
	// Incarnation is a random number that must be new at each start of the agent. Otherwise the
	// other agents cannot tell the new process from the old one.
	Incarnation uint64

	// Bind is the IP address to listen on, without a port.
	Bind string
	// Advertise is the IP address at which others can reach this agent. If
	// it is empty, Bind is used. It must be set if Bind is a wildcard address.
	Advertise string
	// Port is used for both UDP and TCP. 0 takes any free port, for tests. The default
	// is 7946.
	Port int
	// PeerAddress is the host:port at which others reach this agent's peer port. It has
	// at most 140 bytes.
	PeerAddress string
	// Forwarder: this agent is configured never to vote.
	Forwarder bool
	// Expect is this agent's --expect, and Initial a checksum of its --initial. They are published until
	// the agent has a cluster.
	Expect  int
	Initial uint32
	// Join lists the agents to join, each as host or host:port, at most 64. It can be
	// the same on every agent, because an agent ignores its own address. If it is
	// empty, this agent only waits until others join it.
	//
	// A target without a port is expected at this agent's own Port, because the port is
	// normally changed on all hosts together. If it does not answer there, port 7946 is
	// tried as well where that is safe; see joiner.mayTryDefaultPort.
	Join []string
	// SameCluster reports whether the agent on that host belongs to the same cluster as
	// this agent. It may use the network. If it is nil, the answer is always no.
	SameCluster func(ctx context.Context, host netip.Addr) bool
	// Leader says where this agent has its leader, which decides whether it pings its targets (watch.go). The channel
	// is closed when the agent loses its leader. If Leader is nil, the answer is always LeaderElsewhere.
	Leader func() (Leader, <-chan struct{})

	// Guard authenticates other agents and encrypts the traffic. If it is nil, everybody is
	// accepted, in plaintext.
	Guard Guard
	// Plaintext: Guard also accepts agents without a key.
	Plaintext bool
	// ErrForeign is the error (matched with errors.Is) that Guard's connections return if the peer
	// answers, but does not belong to this cluster.
	ErrForeign error
	// Gate limits the incoming handshakes. If it is nil, the pool has one of its own.
	Gate *handshakelimit.Gate

	Log *slog.Logger
	// Reports returns whether to log joins, leaves and failures at level info instead of debug.
	// Only one agent per cluster should. If it is nil, the level is info.
	Reports func() bool

	// JoinRetryMin is the initial delay between attempts to join a target. It doubles after each
	// attempt, with 25% jitter. The default is 500 ms.
	JoinRetryMin time.Duration
	// JoinRetryAlone is the maximum delay while this agent sees no other agent.
	// The default is 1 s.
	JoinRetryAlone time.Duration
	// JoinRetryMax is the maximum delay while it sees others. The default is 30 s. Meanwhile, the agents of a
	// cluster take turns at dialling a target that is down; see watch.go and turns.go.
	JoinRetryMax time.Duration
	// JoinCheck is how often the join targets are resolved and checked again while all of them are
	// live members. The default is 30 s.
	JoinCheck time.Duration
	// LeaveTimeout limits how long Run broadcasts this agent's leave. Agents that miss the
	// broadcast see a failure instead. The default is 2 s.
	LeaveTimeout time.Duration
}

// DefaultConfig returns a Config with the default port and all default durations.
func DefaultConfig() Config {
	return Config{
		Port:           defaultPort,
		JoinRetryMin:   500 * time.Millisecond,
		JoinRetryAlone: time.Second,
		JoinRetryMax:   30 * time.Second,
		JoinCheck:      30 * time.Second,
		LeaveTimeout:   2 * time.Second,
	}
}

// Validate reports all mistakes in the configuration at once.
func (c Config) Validate() error {
	var errs []error
	bad := func(is bool, format string, args ...any) {
		if is {
			errs = append(errs, fmt.Errorf(format, args...))
		}
	}
	bad(!isName(c.Name), "%w", typed.Flagf("--name", "%.40q: give 1 to %d bytes that can be printed, without spaces and slashes", c.Name, nameBytesMax))
	bad(c.Bind == "", "bind is empty: name the address to listen on with --bind")
	bad(c.Bind != "" && !isIP(c.Bind), "bind %.40q is not an IP address (without port): change --bind", c.Bind)
	bad(c.Advertise != "" && !isIP(c.Advertise), "advertise %.40q is not an IP address (without port): change --advertise", c.Advertise)
	bad(isWildcard(c.Bind) && c.Advertise == "", "bind %s is a wildcard: set --advertise to the address at which other agents reach this host", c.Bind)
	bad(isWildcard(c.Advertise), "advertise %s is a wildcard: set --advertise to one address of this host", c.Advertise)
	bad(c.Port < 0 || c.Port > 65535, "gossip port %d must be 0 to 65535: change --gossip-port", c.Port)
	bad(!isAddress(c.PeerAddress), "peer address %.60q must be a host:port that other agents can dial, of at most %d bytes", c.PeerAddress, addressBytesMax)
	bad(len(c.Join) > joinTargetsMax, "%w", typed.Flagf("--join", "names %d agents, which is too many: give at most %d. A few are enough, on hosts that do not fail together", len(c.Join), joinTargetsMax))
	for _, text := range c.Join {
		_, err := parseTarget(text)
		bad(err != nil, "%w", typed.Flagf("--join", "%.60q: %w", text, err))
	}
	bad(c.Log == nil, "Log must not be nil")
	for _, d := range []time.Duration{c.JoinRetryMin, c.JoinRetryAlone, c.JoinRetryMax, c.JoinCheck, c.LeaveTimeout} {
		bad(d <= 0, "the join retry delays, JoinCheck and LeaveTimeout must be above zero")
	}
	bad(c.JoinRetryMin > c.JoinRetryAlone || c.JoinRetryAlone > c.JoinRetryMax,
		"join retry delays must be in ascending order, got min %s, alone %s, max %s", c.JoinRetryMin, c.JoinRetryAlone, c.JoinRetryMax)
	return errors.Join(errs...)
}

func isWildcard(host string) bool {
	ip, err := netip.ParseAddr(host)
	return err == nil && ip.Unmap().IsUnspecified()
}

func isIP(host string) bool { return net.ParseIP(host) != nil }

// isHost accepts IP addresses, and texts that can be a name in DNS or in a hosts file.
// It refuses IPv6 addresses with a zone: a zone means nothing on other hosts, and
// memberlist cannot dial such an address.
func isHost(host string) bool {
	if ip, err := netip.ParseAddr(host); err == nil {
		return ip.Zone() == ""
	}
	return len(host) <= hostBytesMax && hostName.MatchString(host)
}

var hostName = regexp.MustCompile(`^[\w.-]+$`)

// A target is a join target from the configuration.
type target struct {
	host string
	port uint16 // 0: none was given
}

func parseTarget(text string) (target, error) {
	if strings.Contains(text, "://") {
		return target{}, errors.New("this is a URL: give host or host:port")
	}
	host, port := text, ""
	if n := len(text); n > 2 && text[0] == '[' && text[n-1] == ']' {
		host = text[1 : n-1]
	} else if _, err := netip.ParseAddr(text); err != nil {
		if h, p, err := net.SplitHostPort(text); err == nil {
			host, port = h, p
		}
	}
	if !isHost(host) {
		return target{}, errors.New("give host or host:port; IPv6 with a port needs brackets")
	}
	if isWildcard(host) {
		return target{}, errors.New("a wildcard address cannot be dialed: give the address of another agent")
	}
	if host == text || port == "" && !strings.HasSuffix(text, ":") {
		return target{host: host}, nil
	}
	number, err := strconv.ParseUint(port, 10, 16)
	if err != nil || number == 0 {
		return target{}, errors.New("the port must be 1 to 65535")
	}
	return target{host: host, port: uint16(number)}, nil
}

// portOf returns the gossip port of a join target.
func (c Config) portOf(t target) uint16 {
	switch {
	case t.port != 0:
		return t.port
	case c.Port != 0:
		return uint16(c.Port)
	}
	return defaultPort // Port 0 is a random port, which says nothing about the others
}
