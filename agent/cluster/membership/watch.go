package membership

import (
	"context"
	"slices"
	"strings"
	"time"
)

// startPauseMax caps the backoff between attempts to tell the first voters to start Raft.
// They also poll.
const startPauseMax = 30 * time.Second

// Watch continues after Run has returned. On the bootstrapping agent, it tells the other
// first voters to start Raft until all have acknowledged, and records that. On every
// agent, it logs an error if gossip shows living agents of more than one cluster.
//
// It returns the error of ctx when ctx ends, or ErrStore, after which the agent must
// stop.
func (b *Bootstrap) Watch(ctx context.Context) error {
	acknowledged := make(map[string]bool)
	var next time.Time
	pause := roundPause
	for {
		if err := ctx.Err(); err != nil {
			return err
		}
		changed := b.cfg.View.Changed()
		rec, err := b.current()
		if err != nil {
			return err
		}
		v := snapshot{members: b.cfg.View.Members()}
		v.clusters = b.clustersOf(alive(v.members))
		wait := time.Hour // nothing to do until the view or the record changes
		if b.reportClusters(v, rec.Cluster) {
			wait = warnInterval
		}
		if rec.founder() && rec.Founded && !rec.Told {
			if !time.Now().Before(next) {
				b.tellToStart(ctx, rec.Own, v, acknowledged)
				next = time.Now().Add(pause + b.jitter(roundPause))
				pause = min(2*pause, startPauseMax)
			}
			wait = min(wait, time.Until(next))
		}
		b.pause(ctx, wait, changed)
	}
}

// tellToStart sends Start to the listed agents that have not acknowledged it.
func (b *Bootstrap) tellToStart(ctx context.Context, l *list, v snapshot, acknowledged map[string]bool) {
	others := l.without(b.cfg.ServerID)
	due := slices.DeleteFunc(slices.Clone(others), func(p peer) bool { return acknowledged[p.ServerID] })
	for _, r := range b.askAll(ctx, v.addressed(due), startMessage(l.ClusterID)) {
		switch {
		case r.err != nil:
			b.log.Debug("not told to start yet", "agent", r.peer.Name, "error", r.err)
		case r.answer.GetOk():
			acknowledged[r.peer.ServerID] = true
		case b.warnings.Allow("refused " + r.peer.Name):
			b.log.Error("bootstrap: one of the first voters refuses to start Raft", "agent", r.peer.Name, "answer", refusal(r))
		}
	}
	if len(acknowledged) < len(others) {
		return
	}
	// If the save fails, the caller gets the error from its next call of current.
	_, _ = b.update(func(r *record) bool { r.Told = true; return true })
	b.log.Info("bootstrap complete: all first voters have joined", "cluster", l.ClusterID)
}

// reportClusters logs an error if there is more than one cluster in the gossip pool. own
// is this agent's cluster, or empty. It reports whether there is more than one.
func (b *Bootstrap) reportClusters(v snapshot, own string) bool {
	// Ignore clusters from which this one was recovered: their agents are waiting for an
	// administrator.
	ids := slices.DeleteFunc(slices.Clone(v.clusters), func(id string) bool { return Descends(own, id) })
	if own != "" && !slices.Contains(ids, own) {
		ids = append(slices.Clone(ids), own)
	}
	b.mu.Lock()
	b.clusters = ids
	b.mu.Unlock()
	if len(ids) > 1 && b.warnings.Allow("clusters") {
		b.log.Error("more than one cluster in one gossip pool", "clusters", strings.Join(ids, " "), "own", own)
	}
	return len(ids) > 1
}
