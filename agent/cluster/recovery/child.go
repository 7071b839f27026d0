package recovery

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/raftlock/raftlock/agent/cluster/membership"
	"github.com/raftlock/raftlock/internal/chore"
	"github.com/raftlock/raftlock/internal/finding"
	"github.com/raftlock/raftlock/internal/sleep"
	"github.com/raftlock/raftlock/internal/telemetry/key"
)

// watchInterval is how often a leaderless agent looks for a cluster recovered from its own.
const watchInterval = 2 * time.Second

// ErrHeldBack stops a voter that learns, after starting Raft, that a recovered cluster has replaced
// its own. When restarted, the agent waits without starting Raft.
var ErrHeldBack = errors.New("the voters of this cluster were lost, and another cluster was made from its state")

// AwaitsLeases says for how long a restore or recovery on this agent still waits for the old leases, or returns nil.
func (r *Recovery) AwaitsLeases() *finding.Finding {
	row, left := finding.RecoveryWait, r.record().Wait
	if left == 0 {
		row = finding.RecoveryUnderWay
	}
	if end := time.Duration(r.waitEnd.Load()); end != 0 {
		left = max(end-r.cfg.Clock(), time.Second)
	} else if left == 0 {
		return nil
	}
	return row.New(finding.Values{"left": left.Round(time.Second)})
}

// Doing returns what this agent waits for, or else what an administrator must decide, or else nil.
func (r *Recovery) Doing() *finding.Finding {
	rec := r.record()
	if rec.Wait == 0 && rec.Begun != "" && len(r.places(rec.Begun)) > 0 {
		if r.begins.Load() {
			return finding.RecoverySwitch.New(nil)
		}
		return finding.RecoveryCutOff.New(nil)
	}
	if end := time.Duration(r.waitEnd.Load()); rec.Wait > 0 || end != 0 && r.cfg.Clock() < end {
		return r.AwaitsLeases()
	}
	child := r.knownChild()
	if child == "" || r.cfg.Reached() && !r.Stopped() {
		return nil
	}
	if rec.Next != nil {
		return finding.RecoverySwitch.New(nil)
	}
	return r.replacedBy(child)
}

// replacedBy names both ways out.
func (r *Recovery) replacedBy(child string) *finding.Finding {
	if own := r.cfg.ClusterID(); !membership.Descends(child, own) {
		return finding.RecoveryOther.New(finding.Values{"own": own, "other": child})
	}
	return finding.Recovery.New(finding.Values{"own": r.cfg.ClusterID(), "other": child})
}

// AwaitMayVote blocks until this agent's Raft server may start, or ctx ends. The server must wait
// while a cluster recovered from this one is known: returning voters could otherwise revive the old
// cluster and cause a split brain.
func (r *Recovery) AwaitMayVote(ctx context.Context) error {
	if err := r.awaitLastLease(ctx); err != nil {
		return err
	}
	defer r.withheld.Store(false)
	for ctx.Err() == nil {
		// hasLeader comes first, because its answers also bring the news of a disown.
		if r.findChild() == "" || r.hasLeader(ctx) && !r.Stopped() {
			return nil
		}
		r.withheld.Store(true)
		select {
		case <-ctx.Done():
		case <-r.changed:
		case <-time.After(watchInterval):
		}
	}
	return ctx.Err()
}

// awaitLastLease blocks until all leases of the replaced cluster have expired. A restart repeats
// the whole wait, because no clock shows how long the agent was down.
func (r *Recovery) awaitLastLease(ctx context.Context) error {
	wait := r.record().Wait
	if wait == 0 {
		return nil
	}
	r.cfg.Log.Info("waiting for the old cluster's leases to expire before starting Raft", "left", wait)
	r.waitEnd.Store(int64(r.cfg.Clock() + wait))
	defer r.waitEnd.Store(0)
	if !sleep.For(ctx, wait) {
		return ctx.Err()
	}
	return r.update(func(rec *record) error { rec.Wait = 0; return nil })
}

// Watch looks for a cluster recovered from this agent's own, while no leader is reachable. It
// returns an error if the agent must stop, and nil when ctx ends.
func (r *Recovery) Watch(ctx context.Context) error {
	r.mu.Lock()
	r.reached = r.cfg.Clock()
	r.mu.Unlock()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-chore.After(watchInterval):
		}
		if r.noteReach() {
			r.forgetChild()
			continue
		}
		if err := r.CheckVote(ctx); err != nil {
			return err
		}
	}
}

// CheckVote returns ErrHeldBack if this agent runs Raft although a recovered cluster has replaced
// its own. Call it right after the server starts, to be ahead of an election, which takes at least
// a second. Watch repeats the check.
func (r *Recovery) CheckVote(ctx context.Context) error {
	child := r.findChild()
	if r.hadLeader() || r.cfg.Raft.Node() == nil {
		return nil // a voter that has seen a leader since it started keeps running
	}
	if child == "" {
		child = r.askMembers(ctx)
	}
	// The answers may have brought news. Obey acts on a stop, without ending the agent.
	if child == "" || r.hasLeader(ctx) || ctx.Err() != nil || r.Stopped() || r.successors().disowns(child) {
		return nil
	}
	return fmt.Errorf("%w: cluster %s", ErrHeldBack, child)
}

// askMembers asks the other Raft members and the saved peers whether they have joined a cluster
// recovered from this one, and returns its id or "". Gossip can be too slow: lost hosts that return
// together and list only each other in --join would elect a leader first.
func (r *Recovery) askMembers(ctx context.Context) (child string) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	places := append(r.memberPlaces(), r.cfg.Remembered()...)
	children := membership.Each(slices.Compact(slices.Sorted(slices.Values(places))), func(place string) string {
		a, err := r.ask(ctx, place, survey())
		if err != nil || !r.isChild(a.ClusterId) {
			return ""
		}
		cancel() // one answer is enough, and dead hosts never answer
		return a.ClusterId
	})
	if child = slices.Max(append(children, "")); child != "" {
		r.noteChild(child)
	}
	return child
}

// memberPlaces returns the possible addresses of the other Raft members.
func (r *Recovery) memberPlaces() (places []string) {
	for _, s := range r.cfg.Raft.Servers() {
		if string(s.ID) != r.cfg.ServerID {
			places = append(places, membership.Addresses(r.cfg.Gossip, string(s.ID), s.Address)...)
		}
	}
	return places
}

// knownChild returns the id of a cluster recovered from this agent's own, or "". It does not look at gossip.
func (r *Recovery) knownChild() string {
	rec := r.record()
	if rec.Next != nil {
		return rec.Next.ClusterID
	}
	if child := r.stoppedBy(); child != "" || r.successors().disowns(rec.Child) {
		return child
	}
	return rec.Child
}

// findChild returns the id of a cluster recovered from this agent's own, or "". It saves a newly
// seen id, because gossip may not show that cluster right after a restart.
func (r *Recovery) findChild() string {
	if child := r.knownChild(); child != "" {
		return child
	}
	children := r.childrenInView()
	if len(children) == 0 {
		return ""
	}
	r.noteChild(children[0])
	return children[0]
}

func (r *Recovery) noteChild(child string) {
	if err := r.update(func(rec *record) error { rec.Child = child; return nil }); err != nil {
		r.cfg.Log.Warn("cannot save the id of the recovered cluster", "error", err)
	}
	r.cfg.Log.Error("the voters of this cluster were lost, and another cluster was made from its state: see raftlock status", key.Cluster, child)
}

// forgetChild clears the saved id of the recovered cluster, once this agent's own cluster has a
// leader again. A stale id would make the voters wait for an administrator after the next power
// cut.
func (r *Recovery) forgetChild() {
	child := r.record().Child
	if child == "" || r.Stopped() {
		return
	}
	if err := r.update(func(rec *record) error { rec.Child = ""; return nil }); err != nil {
		r.cfg.Log.Warn("cannot clear the saved id of the recovered cluster", "error", err)
		return
	}
	r.cfg.Log.Info("this cluster has a leader again: ignoring the cluster that was recovered from it", key.Cluster, child)
}

// isChild reports whether a cluster was recovered from this agent's own. It ignores clusters that
// the administrator has disowned, and this agent's own unfinished recovery. Any other cluster for which this one
// has stopped counts as a child too.
func (r *Recovery) isChild(clusterID string) bool {
	own, rec := r.cfg.ClusterID(), r.record()
	known := r.successors()
	return known.stops(clusterID) || own != "" && membership.Descends(clusterID, own) && clusterID != rec.Begun && !known.disowns(clusterID)
}

// childrenInView returns the sorted ids of the clusters in gossip that were recovered from this
// one.
func (r *Recovery) childrenInView() (children []string) {
	for _, m := range r.cfg.Gossip.Members() {
		if r.isChild(m.ClusterID) {
			children = append(children, m.ClusterID)
		}
	}
	slices.Sort(children)
	return slices.Compact(children)
}

// hasLeader reports whether another agent of this cluster reaches a leader. If so, the cluster is
// not lost, and this agent may safely vote.
func (r *Recovery) hasLeader(ctx context.Context) bool {
	own := r.cfg.ClusterID()
	return slices.ContainsFunc(r.askAll(ctx, r.ownPlaces(), survey()), func(a answer) bool {
		return a.ClusterId == own && a.leads()
	})
}

// ownPlaces returns the addresses of other agents of this cluster, among them all that run Raft or wait to.
func (r *Recovery) ownPlaces() []string {
	return append(r.places(r.cfg.ClusterID()), r.memberPlaces()...)
}

// askedMax limits how many agents are asked for a leader.
const askedMax = 64

// places returns the addresses of other agents of a cluster. Of too many, it prefers those that may run Raft.
func (r *Recovery) places(clusterID string) []string {
	var members, others []string
	for _, m := range r.cfg.Gossip.Members() {
		switch {
		case m.ClusterID != clusterID || m.Address == r.cfg.Address:
		case m.MayRunRaft():
			members = append(members, m.Address)
		default:
			others = append(others, m.Address)
		}
	}
	places := slices.Concat(members, others)
	return places[:min(len(places), askedMax)]
}
