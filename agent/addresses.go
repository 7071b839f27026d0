package agent

import (
	"cmp"
	"net/netip"
	"slices"

	"github.com/raftlock/raftlock/api/finding"
	"github.com/raftlock/raftlock/link/linkpb"
)

// Addressing tells the status what is wrong with this host's address, or with its name servers. Each
// text is empty if nothing is. The functions may be nil, and must be quick.
type Addressing struct {
	// Loopback says that a loopback address in the settings keeps other hosts out. A proxy can make such
	// settings work, so the status shows this only as the cause of another symptom.
	Loopback string
	// Outer says that the advertised address is not the host's own. That is normal behind a NAT, so it too needs a symptom.
	Outer string
	// Unresolved says that a name in --join cannot be looked up.
	Unresolved func() string
	// JoinFailed says why the last attempt to join an address in --join failed.
	JoinFailed func() string
	// DialProblem says why authentication failed on the last connection to an address.
	DialProblem func(address string) string
}

func textOf(describe func() string) string {
	if describe == nil {
		return ""
	}
	return describe()
}

// addressLost reports whether the host no longer has the agent's address.
func (a *Agent) addressLost() bool { return finding.AddressLost.In(a.cfg.Problems.List()) }

// loopbackProblem says which agent's loopback address keeps other hosts from connecting to it, or returns "".
func (a *Agent) loopbackProblem() string {
	if a.cfg.Addressing.Loopback != "" || isLoopback(a.cfg.Address) {
		return a.cfg.Addressing.Loopback
	}
	for _, m := range a.cfg.Gossip.Members() {
		if !m.Forwarder && isLoopback(m.Address) && !m.Dead {
			return onLoopback(m.Name, m.Address)
		}
	}
	return ""
}

func onLoopback(name, address string) string {
	return name + " has the loopback address " + address + ", which other hosts cannot reach: change --bind or --advertise there"
}

func isLoopback(address string) bool {
	at, err := netip.ParseAddrPort(address)
	return err == nil && at.Addr().IsLoopback()
}

// seemsUnreachable reports whether the leader or gossip gets no answer from this agent.
func (a *Agent) seemsUnreachable(members *linkpb.MembersAnswer) bool {
	return a.gossipProblem() != "" || slices.ContainsFunc(members.Servers, func(m *linkpb.RaftServer) bool { return m.Silent && m.ServerId == a.ServerID() })
}

// whyApart returns a known reason why this agent and the others do not find each other, or "".
func (a *Agent) whyApart() string {
	if a.peers.Alone() {
		return cmp.Or(a.loopbackProblem(), textOf(a.cfg.Addressing.Unresolved))
	}
	return a.loopbackProblem()
}

// joinAdvice says what to check if this member of a cluster sees no other agent.
func (a *Agent) joinAdvice() string {
	if targets := a.cfg.Bootstrap.ForeignTargets; targets != nil {
		if refusing, _ := targets(); len(refusing) > 0 { // they answer, so the network works
			return cmp.Or(textOf(a.cfg.Addressing.JoinFailed), checkJoin)
		}
	}
	return a.withFailedJoin(checkJoin)
}

// withFailedJoin appends to advice why the last join failed, if one did.
func (a *Agent) withFailedJoin(advice string) string {
	if why := textOf(a.cfg.Addressing.JoinFailed); why != "" {
		return advice + "; " + why
	}
	return advice
}
