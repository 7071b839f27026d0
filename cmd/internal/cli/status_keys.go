package cli

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/raftlock/raftlock/api/health"
	"github.com/raftlock/raftlock/internal/finding"
	raftlock "github.com/raftlock/raftlock/sdk/go"
)

// security returns the status lines about cluster keys and the TLS certificate. It returns "" for a
// single agent without a key.
func security(s raftlock.Status) string {
	var b strings.Builder
	var keys []string
	for _, k := range s.Keys {
		on := onKnownAgents(s)
		if len(k.Missing) > 0 {
			on = "missing on " + finding.Some(k.Missing, agentsNamed)
		}
		keys = append(keys, k.ID+" "+on)
	}
	switch {
	case len(keys) > 0 && s.Plaintext:
		keys = append(keys, "agents without a key are accepted too")
	case s.Plaintext:
		keys = append(keys, "none: everybody who reaches the agents' ports can take any lock")
	}
	if len(keys) > 0 {
		fmt.Fprintf(&b, "keys:     %s\n", plain(strings.Join(keys, "; ")))
	}
	if at := s.CertificateExpires; !at.IsZero() {
		verb := "expires"
		if certificateExpired(s) {
			verb = "expired"
		}
		fmt.Fprintf(&b, "tls:      this agent's certificate %s at %s\n", verb, at.UTC().Format(time.DateTime+" MST"))
	}
	return b.String()
}

// certificateExpired reports whether the agent has a certificate that has expired. The agent runs on this host, and
// so has the same clock.
func certificateExpired(s raftlock.Status) bool {
	return !s.CertificateExpires.IsZero() && time.Now().After(s.CertificateExpires)
}

// failsAuthentication reports whether the status names an agent that does not share a key or a CA with this one.
func failsAuthentication(s raftlock.Status) bool {
	return slices.ContainsFunc(s.Findings, func(f raftlock.Finding) bool { return f.Code == finding.ForeignTarget.Code })
}

// onKnownAgents says who has a key that nobody is known to lack. Agents without a common key do not gossip, so
// they cannot tell each other which keys they have.
func onKnownAgents(s raftlock.Status) string {
	switch {
	case s.HasQuorum && (!failsAuthentication(s) || !s.Conditions.Has(health.VoterMissing)):
		return "on all agents" // scripts wait for these words during a rotation
	case slices.ContainsFunc(s.Nodes, func(n raftlock.Node) bool { return n.Alive && n.Name != s.Agent }):
		return "on the agents that answer"
	}
	return "on this agent"
}

// betweenHosts reports whether the agents talk over a network.
func betweenHosts(nodes []raftlock.Node) bool {
	return slices.ContainsFunc(nodes, func(n raftlock.Node) bool {
		at, err := netip.ParseAddrPort(n.Address)
		return err == nil && !at.Addr().IsLoopback()
	})
}
