package gossip

import (
	"io"
	"log/slog"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/raftlock/raftlock/internal/finding"
)

const (
	// udpFailuresMin is how many failures in a row show that UDP does not work. Single packets
	// get lost in every network.
	udpFailuresMin = 3
	// udpQuiet is the time without a failure after which the count starts again. memberlist probes at least
	// every 8 seconds.
	udpQuiet = 20 * time.Second
	// udpNamesMax is how many agents a message names.
	udpNamesMax = 5
)

// udpFailure matches the lines in which memberlist says that a node answered over TCP only, or
// that a packet could not be sent. It reports these in no other way. The submatch is the agent's name.
var udpFailure = regexp.MustCompile(`^\[\w+\] memberlist: (?:Was able to connect to (.{1,128})#\w+ over TCP but UDP probes failed|.*write udp .*: operation not permitted)`)

// udpWatch detects failing UDP from memberlist's log lines, so that one warning is logged instead
// of one per packet. It is safe for concurrent use.
type udpWatch struct {
	mu       sync.Mutex // guards the rest
	last     time.Time  // of the last failure
	failures int
	agents   []string // those that answered over TCP only
	unsent   bool     // a packet did not leave this host
}

// udpFilter passes the library's log on, and counts the failures of UDP in it.
type udpFilter struct {
	pool *Pool
	next io.Writer
}

func (f udpFilter) Write(line []byte) (int, error) {
	if match := udpFailure.FindSubmatch(line); match != nil && f.pool.udp.failed(string(match[1])) {
		f.pool.log.Warn("gossip cannot use UDP", slog.String("detail", finding.Sentence(f.pool.UDPProblem())))
	}
	return f.next.Write(line)
}

// failed counts a UDP failure, and returns true when the count reaches udpFailuresMin. agent is
// empty if the packet did not leave this host.
func (w *udpWatch) failed(agent string) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if time.Since(w.last) >= udpQuiet {
		w.failures, w.agents, w.unsent = 0, nil, false
	}
	w.last = time.Now()
	w.failures++
	w.unsent = w.unsent || agent == ""
	if agent != "" && len(w.agents) < udpNamesMax && !slices.Contains(w.agents, agent) {
		w.agents = append(w.agents, agent)
		slices.Sort(w.agents)
	}
	return w.failures == udpFailuresMin
}

// UDPProblem says where UDP fails, or returns nil if UDP works.
func (p *Pool) UDPProblem() *finding.Finding {
	address, keys, loopback := p.gossipAddress(), p.metadata().keys, p.ownLoopback()
	w := &p.udp
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.failures < udpFailuresMin || time.Since(w.last) >= udpQuiet {
		return nil
	}
	if loopback != "" && p.onAnotherHost(w.agents) {
		return finding.UDPOnLoopback.New(finding.Values{"address": loopback})
	}
	if w.unsent {
		return finding.UDPNotSent.New(finding.Values{"port": address.Port()})
	}
	if names := p.withoutCommonKey(keys, w.agents); len(names) > 0 {
		return finding.UDPWithoutKey.New(finding.Values{"agents": strings.Join(names, ", ")})
	}
	return finding.UDPUnanswered.New(finding.Values{"agents": strings.Join(w.agents, ", "), "address": address, "port": address.Port()})
}

// ownLoopback returns the address on which this agent listens, or that it advertises, if that is a loopback address.
func (p *Pool) ownLoopback() string {
	for _, address := range []string{p.cfg.Bind, p.cfg.Advertise} {
		if ip, err := netip.ParseAddr(address); err == nil && ip.IsLoopback() {
			return address
		}
	}
	return ""
}

// onAnotherHost reports whether one of the named agents has an address other than a loopback address.
func (p *Pool) onAnotherHost(names []string) bool {
	return slices.ContainsFunc(p.view.Load().members, func(m Member) bool {
		at, err := netip.ParseAddrPort(m.GossipAddress)
		return err == nil && !at.Addr().IsLoopback() && slices.Contains(names, m.Name)
	})
}
