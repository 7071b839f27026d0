package agent

import (
	"cmp"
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

// whyAlone returns what is known about why this agent sees no other, or nil.
func (a *Agent) whyAlone(host finding.List) *finding.Finding {
	cause := cmp.Or(a.whyApart(host), finding.JoinFailed.From(host))
	if a.justStarted() {
		return finding.WithoutGuess(cause)
	}
	return cause
}
