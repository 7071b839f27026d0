package agent

import (
	"cmp"
	"net/netip"

	"github.com/raftlock/raftlock/api/finding"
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
			return finding.LoopbackMember.New(m.Name, m.Address)
		}
	}
	return nil
}

func isLoopback(address string) bool {
	at, err := netip.ParseAddrPort(address)
	return err == nil && at.Addr().IsLoopback()
}

// whyApart returns a known reason why this agent and the others do not find each other, or "".
func (a *Agent) whyApart(host finding.List) string {
	cause := a.loopbackProblem(host)
	if cause == nil && a.peers.Alone() {
		cause = finding.Unresolved.From(host)
	}
	return finding.Sentence(cause)
}

// joinAdvice says what to check if this member of a cluster sees no other agent.
func (a *Agent) joinAdvice(host finding.List) string {
	if targets := a.cfg.Bootstrap.ForeignTargets; targets != nil {
		if refusing, _ := targets(); len(refusing) > 0 { // they answer, so the network works
			return cmp.Or(finding.Sentence(finding.JoinFailed.From(host)), checkJoin)
		}
	}
	return withFailedJoin(checkJoin, host)
}

// withFailedJoin appends to advice why the last join failed, if one did.
func withFailedJoin(advice string, host finding.List) string {
	if why := finding.JoinFailed.From(host); why != nil {
		return advice + "; " + finding.Sentence(why)
	}
	return advice
}
