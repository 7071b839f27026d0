package membership

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/raftlock/raftlock/internal/finding"
)

// attempt is the in-memory state of this agent's bootstrap attempt. After a restart, the
// timers start over and the first voters are asked again.
type attempt struct {
	clusterID string
	// giveUp is the deadline for all first voters to agree. yield is when this agent backs
	// off for a competing agent with a lower name, or zero if there is none.
	giveUp, yield time.Time
	// refusals says who did not agree in the last round, and why.
	refusals finding.List
}

// findCluster is the step for an agent that has agreed to no bootstrap attempt. It joins
// a cluster that gossip shows, starts an attempt, or waits for an agent with a lower name
// to start one.
func (b *Bootstrap) findCluster(ctx context.Context, v snapshot) time.Duration {
	if copies := v.copiedServers(); len(copies) > 0 && b.warnings.Allow("copied") {
		b.log.Error("two agents have one server id: a data directory was copied; delete nothing until raftlock status on them says which data to keep", "servers", strings.Join(copies, " "))
	}
	switch len(v.clusters) {
	case 0:
		return b.makeList(v)
	case 1:
		if b.earlierLost(ctx, v.clusters[0], v) {
			b.joinExisting(ctx, v.clusters[0], v)
		}
	default:
		// With several clusters in view, join none. reportClusters logs the error.
		b.setDoing(finding.NoClusterSeveral.New(finding.Values{"clusters": strings.Join(v.clusters, " ")}))
	}
	return roundPause
}

// makeList starts a bootstrap attempt by saving a list of first voters, if this agent has
// the lowest eligible name, or an order. It returns how long to wait before the next step.
func (b *Bootstrap) makeList(v snapshot) time.Duration {
	if b.cfg.JoinOnly && !v.ordered {
		return b.awaitCluster(v)
	}
	if len(v.foreignTargets) > 0 {
		b.setDoing(finding.NoClusterForeign.New(finding.Values{"failure": finding.FirstOf(v.foreignTargets)}))
		return warnInterval
	}
	now := time.Now()
	p := b.chooseMembers(v, now)
	if p.why != nil {
		b.setDoing(p.why, p.causes...)
		return p.wait
	}
	if b.awaitsSilentTargets(v, now) {
		return roundPause
	}
	if due := later(b.candidatesSince.Add(b.cfg.Still), b.notBefore); now.Before(due) {
		b.setDoing(finding.NoClusterSettling.New(nil))
		return due.Sub(now)
	}
	if v.untried {
		b.setDoing(finding.NoClusterTrying.New(nil))
		return roundPause
	}
	id, err := NewID(b.cfg.Rand)
	if err != nil {
		b.log.Error("cannot generate a cluster id", "error", err)
		return warnInterval
	}
	own := &list{ClusterID: id, Founder: b.cfg.Name, Members: p.list, Version: b.listVersion}
	made, _ := b.update(func(r *record) bool {
		if r.Cluster != "" || r.Promise != nil {
			return false
		}
		// Save the list of first voters and this agent's own agreement to it in one write.
		r.Own = own
		r.promise(own)
		return true
	})
	if made {
		b.setDoing(finding.NoClusterAsking.New(finding.Values{"agents": strings.Join(names(p.list), " ")}))
		b.log.Info("bootstrap: asking the first voters to form a cluster", "list", id, "members", names(p.list))
	}
	return 0
}

// choice is a list of first voters, or the reason why none can be chosen yet.
type choice struct {
	list   []peer
	why    *finding.Finding
	causes finding.List
	wait   time.Duration
}

// chooseMembers chooses the first voters: this agent and the others with the lowest
// names.
func (b *Bootstrap) chooseMembers(v snapshot, now time.Time) choice {
	// An agent that only ever joins must not blame the setting that says so, while its join targets are the cause.
	findsNobody := b.cfg.Joins && !slices.ContainsFunc(v.members, func(m Member) bool { return !b.isSelf(m) })
	if findsNobody && b.cfg.Forwarder {
		return choice{why: finding.NoCluster.New(nil), wait: warnInterval}
	}
	if findsNobody && !b.allowed(b.cfg.Name) {
		return choice{why: finding.Because(finding.NoCluster.New(nil), finding.InitialLacks.New(nil)), causes: b.misnamed(v), wait: warnInterval}
	}
	if b.cfg.Forwarder {
		return b.withJoinOnlyHint(choice{why: finding.NoClusterForForwarder.New(nil), wait: warnInterval}, v, now)
	}
	if !b.allowed(b.cfg.Name) {
		return b.withJoinOnlyHint(choice{why: finding.NoClusterUnnamed.New(nil), causes: b.misnamed(v), wait: warnInterval}, v, now)
	}
	if len(v.candidates) < b.cfg.Expect {
		why := finding.NoClusterTooFew.New(finding.Values{"found": len(v.candidates), "voters": b.cfg.Expect, "agents": strings.Join(names(v.candidates), " ")})
		return choice{why: why, causes: b.settingsHints(v), wait: warnInterval}
	}
	if v.ordered {
		// Several first voters may have an order. If one of them could replace those that refuse, their lists might share no agent.
		v.candidates = b.firstCandidates(v)
	}
	if lowest := v.candidates[0]; lowest.Name != b.cfg.Name && !(v.ordered && slices.Contains(v.candidates, b.self())) {
		why := finding.NoClusterOtherFounds.New(finding.Values{"founder": lowest.Name})
		return b.withJoinOnlyHint(choice{why: why, causes: b.settingsHints(v), wait: warnInterval}, v, now)
	}
	list, wait := make([]peer, 0, b.cfg.Expect), warnInterval
	for _, p := range v.candidates {
		if until := b.leftOut[p.ServerID]; now.Before(until) {
			wait = min(wait, until.Sub(now))
			continue
		}
		if delete(b.leftOut, p.ServerID); len(list) < b.cfg.Expect {
			list = append(list, p)
		}
	}
	if len(list) < b.cfg.Expect {
		why := finding.NoClusterPausing.New(finding.Values{"agents": strings.Join(names(list), " ")})
		return choice{why: why, causes: b.attempt.refusals, wait: wait}
	}
	return choice{list: list}
}

// askForPromises asks all listed agents, once, to agree to be the new cluster's first
// voters.
//
// All must agree in the same round. Earlier rounds do not count, because the operator may
// have canceled an agreement since (Forget). With healthy agents this costs nothing.
func (b *Bootstrap) askForPromises(ctx context.Context, l *list, v snapshot) time.Duration {
	if b.attempt.clusterID != l.ClusterID {
		b.noteRival("")
		b.attempt = attempt{clusterID: l.ClusterID, giveUp: time.Now().Add(promiseTimeout + b.jitter(promiseTimeout/2))}
	}
	if why := b.reasonToAbandon(l, v); why != "" {
		b.abandon(ctx, l, v, why)
		return 0
	}
	if v.untried {
		b.setDoing(finding.NoClusterTrying.New(nil))
		return roundPause
	}
	others := v.addressed(l.without(b.cfg.ServerID))
	question := promiseMessage(l)
	question.GetPromise().Ordered = v.ordered
	t := b.countPromises(b.askAll(ctx, others, question), v.ordered)
	if ctx.Err() != nil {
		return 0
	}
	if t.version < l.Version {
		// Each first voter takes the version from the list that it has agreed to, so a lower one needs a new list.
		b.listVersion = t.version
		b.abandon(ctx, l, v, "a listed agent runs an older release")
		return 0
	}
	enough := t.yes == len(others)
	if enough {
		b.complete(ctx, l, v.ordered)
		return 0
	}
	return b.keepOrAbandon(ctx, l, v, t)
}

// reasonToAbandon returns why a bootstrap attempt must be abandoned even if all agents
// agree, or "". For example, this agent may have restarted with another configuration.
func (b *Bootstrap) reasonToAbandon(l *list, v snapshot) string {
	self := l.byName(b.cfg.Name)
	switch {
	case len(v.clusters) > 0:
		return "gossip shows an existing cluster"
	case len(v.foreignTargets) > 0:
		return "a join target does not belong to this cluster"
	case b.cfg.JoinOnly && !v.ordered:
		return "this agent has --join-only, and no raftlock admin init is running"
	case b.cfg.Forwarder, l.Founder != b.cfg.Name, self == nil, len(l.Members) != b.cfg.Expect:
		return "the configuration changed"
	case v.ordered && b.otherSettings(v) != nil:
		return "an agent has another --expect or --initial"
	case v.ordered && !b.listsFirstCandidates(l, v):
		return "raftlock admin init needs the agents with the lowest names as the first voters"
	}
	for _, p := range l.Members {
		if !b.allowed(p.Name) {
			return "the configuration changed"
		}
	}
	return ""
}

// promises is the result of one round of asking the first voters to agree.
type promises struct {
	yes int
	// version is the highest cluster version that this agent and all that agreed can begin with.
	version uint32
	// without has the agents that did not agree, and why has their reasons.
	without []peer
	why     finding.List
	// rival is a competing bootstrapping agent with a lower name, which a listed agent has
	// agreed to.
	rival string
	// cluster is the id of a cluster that one of the agents knows of.
	cluster string
}

func (b *Bootstrap) countPromises(replies []reply, ordered bool) promises {
	t := promises{version: b.cfg.Version}
	for _, r := range replies {
		if r.err == nil && r.answer.GetOk() {
			t.yes++
			t.version = min(t.version, r.answer.GetVersion())
			continue
		}
		t.without = append(t.without, r.peer)
		t.why.Add(finding.FirstVoterWaits.New(finding.Values{"name": r.peer.Name, "reason": refusal(r)}))
		if ordered {
			t.why.Add(adviceForOrder(r))
		}
		if r.err != nil {
			continue
		}
		if f := r.answer.GetFounder(); r.answer.GetPromisedTo() != "" && f < b.cfg.Name {
			t.rival = f
		}
		if c := r.answer.GetMemberOf(); c != "" {
			t.cluster = c
		}
	}
	return t
}

func refusal(r reply) string {
	switch {
	case r.err != nil:
		return r.err.Error()
	case r.answer.GetMemberOf() != "":
		return "knows cluster " + r.answer.GetMemberOf()
	case r.answer.GetPromisedTo() != "":
		return "promised to " + r.answer.GetFounder() + ", list " + r.answer.GetPromisedTo()
	}
	return fmt.Sprintf("%.*s", reasonLengthMax, cmp.Or(r.answer.GetReason(), "it gives no reason"))
}

// keepOrAbandon retries or abandons a bootstrap attempt after a round in which not all
// agents agreed.
func (b *Bootstrap) keepOrAbandon(ctx context.Context, l *list, v snapshot, t promises) time.Duration {
	b.setDoing(finding.NoClusterNotAgreed.New(nil), t.why...)
	b.attempt.refusals = t.why
	now := time.Now()
	if b.hasRival(t.rival) && b.attempt.yield.IsZero() {
		b.attempt.yield = now.Add(b.jitter(roundPause))
	}
	switch {
	case t.cluster != "":
		// A listed agent knows of a cluster that gossip does not show here yet. Back off before
		// the next attempt.
		b.cancelOrder(t.cluster)
		b.abandon(ctx, l, v, "a listed agent knows a cluster")
		b.notBefore = time.Now().Add(leaveOutTime)
		return 0
	case now.After(b.attempt.giveUp):
		b.abandon(ctx, l, v, "not all agents agreed", t.without...)
		return 0
	case !b.attempt.yield.IsZero() && !now.Before(b.attempt.yield):
		b.abandon(ctx, l, v, "an agent with a lower name is starting a cluster", t.without...)
		return 0
	}
	if b.warnings.Allow("incomplete") {
		b.log.Warn("bootstrap: not all of the first voters have agreed yet", "list", l.ClusterID, "lacks", finding.Sentence(t.why...))
	}
	wait := roundPause
	if !b.attempt.yield.IsZero() {
		wait = min(wait, b.attempt.yield.Sub(now))
	}
	return wait
}

// hasRival reports whether an agent with a lower name is known to be bootstrapping too.
func (b *Bootstrap) hasRival(heard string) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return heard != "" || b.rival != ""
}

// complete commits the bootstrap attempt by saving its cluster id. This cannot be undone.
// If the promises were given for an order, that must still be in force.
func (b *Bootstrap) complete(ctx context.Context, l *list, ordered bool) {
	v := b.readView()
	if why := b.reasonToAbandon(l, v); why != "" {
		b.abandon(ctx, l, v, why)
		return
	}
	done, _ := b.update(func(r *record) bool {
		if r.openList() == nil || r.Own.ClusterID != l.ClusterID || ordered && !b.ordered() {
			return false
		}
		r.Cluster, r.Listed = l.ClusterID, true
		return true
	})
	if done {
		b.log.Info("bootstrap: all first voters agreed, creating the cluster", "cluster", l.ClusterID, "members", names(l.Members))
	}
}

// abandon ends the bootstrap attempt. It saves the decision before it tells the listed
// agents: once they are free to agree to another attempt, this one must never resume,
// even after a crash.
func (b *Bootstrap) abandon(ctx context.Context, l *list, v snapshot, why string, leaveOut ...peer) {
	done, err := b.update(func(r *record) bool {
		if r.openList() == nil || r.Own.ClusterID != l.ClusterID {
			return false
		}
		r.Own = nil
		r.promise(nil)
		return true
	})
	if err != nil || !done {
		return
	}
	b.log.Info("bootstrap: abandoned this attempt to start a cluster", "list", l.ClusterID, "why", why)
	for _, p := range leaveOut {
		b.leftOut[p.ServerID] = time.Now().Add(leaveOutTime)
	}
	b.notBefore = time.Now().Add(b.jitter(roundPause))
	b.tellAbandoned(ctx, l, v)
}

// tellAbandoned tells the listed agents once that the bootstrap attempt is abandoned. An
// agent that misses the message finds out by polling.
func (b *Bootstrap) tellAbandoned(ctx context.Context, l *list, v snapshot) {
	for _, r := range b.askAll(ctx, v.addressed(l.without(b.cfg.ServerID)), abandonMessage(l.ClusterID)) {
		if r.err != nil || r.answer == nil {
			b.log.Debug("was not told that the list is abandoned, will ask", "agent", r.peer.Name, "error", r.err)
		}
	}
}

func names(peers []peer) []string {
	out := make([]string, len(peers))
	for i, p := range peers {
		out[i] = p.Name
	}
	return out
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}
