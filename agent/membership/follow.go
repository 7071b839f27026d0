package membership

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/raftlock/raftlock/link/linkpb"
)

// joinExisting joins the cluster in the view, after one of its members has confirmed that
// it exists. The view may be out of date, and joining a cluster cannot be undone.
//
// If the cluster has no leader, it may have been given up for another one (package
// agent/recovery), which this agent will see in a moment. So it waits a little.
func (b *Bootstrap) joinExisting(ctx context.Context, clusterID string, v snapshot) {
	b.setDoing("found a cluster, and asks its members about it:", clusterID)
	if time.Since(b.began) < b.cfg.Still && !b.hasLeader(ctx, clusterID, v) {
		return
	}
	if b.clusterExists(ctx, clusterID, v) {
		b.joinCluster(clusterID)
		return
	}
	if b.mayWarn("unconfirmed") && ctx.Err() == nil {
		b.log.Warn("gossip shows a cluster, but none of its agents answers", "cluster", clusterID)
	}
}

// hasLeader asks the agents of the cluster that may run Raft whether they reach a leader.
func (b *Bootstrap) hasLeader(ctx context.Context, clusterID string, v snapshot) bool {
	members := slices.DeleteFunc(slices.Clone(v.members), func(m Member) bool { return m.ClusterID != clusterID || b.isSelf(m) || !m.MayRunRaft() })
	members = members[:min(len(members), askedAtOnce)]
	return slices.Contains(Each(members, func(m Member) leaderState { return b.askForLeader(ctx, m) }), works)
}

// clusterExists asks the agents that say they belong to the cluster, one after another,
// until one of them confirms it.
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

// awaitFounder does the next step of an agent that is promised to the list of another
// agent. The message that the list was completed or abandoned may be lost, or the founder
// may be dead. So the agent asks the founder what became of the list. If the founder does
// not answer, it asks the members of the cluster.
func (b *Bootstrap) awaitFounder(ctx context.Context, l *list, v snapshot) time.Duration {
	b.setDoing("waiting for the agent that starts the cluster:", l.Founder)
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

// founderAnswered acts on the founder's answer.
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

// warnSilentFounder logs a warning, because the agent cannot solve this problem without a
// person.
func (b *Bootstrap) warnSilentFounder(l *list, founder peer, err error) {
	since := b.founderSilentSince()
	if time.Since(since) < warnInterval || !b.mayWarn("silent") {
		return
	}
	hint := "start it again; only if its data is lost for ever, run raftlock admin forget-founder with the list at each agent that waits"
	if errors.Is(err, errOtherServer) {
		hint = "another server has its address: if its data directory was emptied, run raftlock admin forget-founder with the list at each agent that waits"
	}
	b.log.Warn("bootstrap is blocked: the agent that starts the cluster does not answer", "founder", founder.Name, "address", founder.Address,
		"list", l.ClusterID, "since", since, "error", err, "hint", hint)
}

// founderSilentSince returns since when this agent has not heard from the founder. If it
// has not heard from it since Run was called, the result is the time of that call.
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
