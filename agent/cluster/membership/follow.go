package membership

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/raftlock/raftlock/agent/link/linkpb"
	"github.com/raftlock/raftlock/internal/finding"
)

// joinExisting joins the cluster in the view, after one of its members has confirmed that
// it exists. The view may be out of date, and joining a cluster cannot be undone.
//
// Just after this agent's start, joinExisting does not join a leaderless cluster: a
// recovered cluster (package agent/cluster/recovery) may have replaced it, and not show in gossip
// yet.
func (b *Bootstrap) joinExisting(ctx context.Context, clusterID string, v snapshot) {
	b.setDoing(finding.NoClusterFound.New(finding.Values{"agents": finding.FirstOf(names(v.membersOf(clusterID)))}))
	if time.Since(b.began) < b.cfg.Still && !b.hasLeader(ctx, clusterID, v) {
		return
	}
	if b.clusterExists(ctx, clusterID, v) {
		b.joinCluster(clusterID)
		return
	}
	if b.warnings.Allow("unconfirmed") && ctx.Err() == nil {
		b.log.Warn("gossip shows a cluster, but none of its agents answers", "cluster", clusterID)
	}
}

// hasLeader reports whether any of the cluster's possible Raft members reaches a leader.
func (b *Bootstrap) hasLeader(ctx context.Context, clusterID string, v snapshot) bool {
	members := slices.DeleteFunc(slices.Clone(v.members), func(m Member) bool { return m.ClusterID != clusterID || b.isSelf(m) || !m.MayRunRaft() })
	members = members[:min(len(members), askedAtOnce)]
	return slices.Contains(Each(members, func(m Member) leaderState { return b.askForLeader(ctx, m) }), works)
}

// clusterExists asks the agents that publish this cluster id, one by one, until one
// confirms it.
func (b *Bootstrap) clusterExists(ctx context.Context, clusterID string, v snapshot) bool {
	for _, p := range v.membersOf(clusterID) {
		if b.isSelf(Member{Name: p.Name, ServerID: p.ServerID, Address: p.Address}) {
			continue
		}
		a, err := b.ask(ctx, p, inquireMessage(clusterID, ""))
		if err == nil && confirmsCluster(a) {
			return true
		}
		if ctx.Err() != nil {
			return false
		}
	}
	return false
}

// awaitFounder polls the founder (the bootstrapping agent) for the outcome of the attempt
// that this agent has agreed to, because the founder's notice may be lost. If the founder
// does not answer, awaitFounder asks the agents that publish the new cluster's id.
func (b *Bootstrap) awaitFounder(ctx context.Context, l *list, v snapshot) time.Duration {
	b.setDoing(finding.NoClusterPromised.New(finding.Values{"founder": l.Founder, "cluster": l.ClusterID}))
	pause := roundPause + b.jitter(roundPause)
	founder := l.byName(l.Founder)
	if founder == nil {
		b.log.Error("invalid bootstrap record: the founder is not among the first voters", "list", l.ClusterID)
		return warnInterval
	}
	a, err := b.ask(ctx, v.atCurrentAddress(*founder), inquireMessage(l.ClusterID, founder.ServerID))
	if err == nil {
		b.founderAnswered(l, a)
		return pause
	}
	if b.clusterExists(ctx, l.ClusterID, v) {
		b.joinCluster(l.ClusterID)
		return 0
	}
	b.warnSilentFounder(l, *founder, err)
	return pause
}

// founderAnswered joins the cluster if the bootstrap is complete, and frees this agent if
// it was abandoned.
func (b *Bootstrap) founderAnswered(l *list, a *linkpb.FoundingAnswer) {
	b.noteFounder()
	switch a.GetStanding() {
	case linkpb.FoundingAnswer_STANDING_COMPLETE:
		b.joinCluster(l.ClusterID)
	case linkpb.FoundingAnswer_STANDING_ABANDONED:
		b.writing.lock()
		defer b.writing.unlock()
		_ = b.freeLocked(l.ClusterID) // Run sees the error.
	}
}

// warnSilentFounder warns that the bootstrapping agent does not answer, which only an
// operator can fix.
func (b *Bootstrap) warnSilentFounder(l *list, founder peer, err error) {
	since := b.founderSilentSince()
	if time.Since(since) < warnInterval || !b.warnings.Allow("silent") {
		return
	}
	hint := "start it again; only if its data is lost for ever, run raftlock admin forget-founder with the list at each agent that waits"
	if errors.Is(err, errOtherServer) {
		hint = "another server has its address: if its data directory was emptied, run raftlock admin forget-founder with the list at each agent that waits"
	}
	b.log.Warn("bootstrap is blocked: the agent that starts the cluster does not answer", "founder", founder.Name, "address", founder.Address,
		"list", l.ClusterID, "since", since, "error", err, "hint", hint)
}

// founderSilentSince returns when this agent last heard from the bootstrapping agent, or
// when Run was called, whichever is later.
func (b *Bootstrap) founderSilentSince() time.Time {
	b.mu.Lock()
	defer b.mu.Unlock()
	return later(b.founderSeen, b.began)
}

// confirmsCluster reports whether an agent has answered that it belongs to the cluster it
// was asked about.
func confirmsCluster(a *linkpb.FoundingAnswer) bool {
	return a.GetStanding() == linkpb.FoundingAnswer_STANDING_COMPLETE
}
