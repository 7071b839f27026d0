package agent

import (
	"net/netip"

	"github.com/raftlock/raftlock/internal/finding"
)

// hostFindings returns those of Config.Findings.
func (a *Agent) hostFindings() finding.List {
	if a.cfg.Findings == nil {
		return nil
	}
	return a.cfg.Findings()
}

// loopbackProblem says which agent's loopback address keeps other hosts from connecting to it, or returns nil.
// A proxy can make such an address work, so the status shows this only as the cause of a symptom.
func (a *Agent) loopbackProblem(host finding.List) *finding.Finding {
	if own := finding.LoopbackBind.From(host); own != nil || isLoopback(a.cfg.Address) {
		return own
	}
	for _, m := range a.cfg.Gossip.Members() {
		if !m.Forwarder && isLoopback(m.Address) && !m.Dead {
			return finding.LoopbackMember.New(finding.Values{"agent": m.Name, "address": m.Address})
		}
	}
	return nil
}

func isLoopback(address string) bool {
	at, err := netip.ParseAddrPort(address)
	return err == nil && at.Addr().IsLoopback()
}

// whyApart returns a known reason why this agent and the others do not find each other, or nil.
func (a *Agent) whyApart(host finding.List) *finding.Finding {
	cause := a.loopbackProblem(host)
	if cause == nil && a.peers.Alone() {
		cause = finding.Unresolved.From(host)
	}
	return cause
}

// whyIsolated returns the finding for a member of a cluster that sees no other agent. cause is that of whyApart.
func (a *Agent) whyIsolated(cause *finding.Finding, host finding.List) *finding.Finding {
	failed := finding.JoinFailed.From(host)
	if targets := a.cfg.Bootstrap.ForeignTargets; cause == nil && targets != nil {
		if refusing, _ := targets(); len(refusing) > 0 { // they answer, so the network works
			cause = failed
		}
	}
	if cause != nil {
		return finding.Because(finding.IsolatedBecause.New(nil), cause)
	}
	return finding.Because(finding.Isolated.New(nil), failed)
}
