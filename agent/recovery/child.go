package recovery

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/raftlock/raftlock/agent/membership"
	"github.com/raftlock/raftlock/internal/chore"
	"github.com/raftlock/raftlock/telemetry/key"
)

// watchInterval is how often an agent without a leader looks for a child of its cluster.
const watchInterval = 2 * time.Second

// ErrHeldBack: a voter has started its Raft server, and learns only then of a child of its
// cluster. Its supervisor starts the agent again, and then it waits.
var ErrHeldBack = errors.New("the voters of this cluster were lost, and another cluster was made from its state")

// Doing describes a decision that an administrator must make, or what this agent waits for. It is
// empty if there is nothing.
func (r *Recovery) Doing() string {
	if r.record().Wait > 0 {
		return "waits until the last lease of the cluster that was given up has ended"
	}
	if begun := r.record().Begun; begun != "" && len(r.places(begun)) > 0 {
		return "other hosts wait for a new cluster that this one was about to begin: run the command again that was cut off here, " +
			"raftlock admin recover or raftlock snapshot restore"
	}
	if r.waits.Load() {
		return "a recovery is under way: it waits until the last lease of the lost cluster has ended"
	}
	child := r.knownChild()
	if child == "" || r.cfg.Reached() {
		return ""
	}
	return "the voters of this host's cluster were lost, and cluster " + child + " was made from its state; " +
		"to take this host into it, run raftlock admin follow; if the recovery was a mistake, " +
		"first stop all agents of the new cluster: see \"If the recovery was a mistake\" in recover.md"
}

// AwaitMayVote returns when this agent's Raft server may start, or when ctx ends. While the
// agent knows of a child of its cluster, the server has to wait: together with other voters
// that come back, it could make the old cluster work again beside the new one.
func (r *Recovery) AwaitMayVote(ctx context.Context) error {
	if err := r.awaitLastLease(ctx); err != nil {
		return err
	}
	for ctx.Err() == nil {
		if r.findChild() == "" || r.hasLeader(ctx) {
			return nil
		}
		select {
		case <-ctx.Done():
		case <-r.changed:
		case <-time.After(watchInterval):
		}
	}
	return ctx.Err()
}

// awaitLastLease returns when the last lease of the cluster that was given up for this one has
// ended. If the agent is started again meanwhile, the wait starts over, because no clock shows
// how long the agent was down.
func (r *Recovery) awaitLastLease(ctx context.Context) error {
	wait := r.record().Wait
	if wait == 0 {
		return nil
	}
	r.cfg.Log.Info("waiting for the old cluster's leases to expire before starting Raft", "left", wait)
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(wait):
	}
	return r.update(func(rec *record) error { rec.Wait = 0; return nil })
}

// Watch looks for a child of this agent's cluster while no leader is reached. It returns an
// error if the agent has to stop, and nil when ctx has ended.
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

// CheckVote returns an error if this agent's Raft server runs and has to wait, because there is a
// child of its cluster. Call it as soon as the server has started: an election takes a second or
// more. Watch repeats it.
func (r *Recovery) CheckVote(ctx context.Context) error {
	child := r.findChild()
	if r.hadLeader() || r.cfg.Raft.Node() == nil {
		return nil // a voter that has seen a leader since it started keeps running
	}
	if child == "" {
		child = r.askMembers(ctx)
	}
	if child == "" || r.hasLeader(ctx) || ctx.Err() != nil {
		return nil
	}
	return fmt.Errorf("%w: cluster %s", ErrHeldBack, child)
}

// askMembers asks the other members of Raft, and the remembered agents, whether they belong to a
// child by now. It returns the child, or "". Gossip alone would be too late if the lost hosts come
// back together and have only each other as join targets: they would elect a leader before they see
// any other host.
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

// memberPlaces returns where the other members of Raft may be.
func (r *Recovery) memberPlaces() (places []string) {
	for _, s := range r.cfg.Raft.Servers() {
		if string(s.ID) != r.cfg.ServerID {
			places = append(places, membership.Addresses(r.cfg.Gossip, string(s.ID), s.Address)...)
		}
	}
	return places
}

// knownChild returns the child of this agent's cluster that the agent knows of, or "".
func (r *Recovery) knownChild() string {
	rec := r.record()
	if rec.Next != nil {
		return rec.Next.ClusterID
	}
	return rec.Child
}

// findChild returns the child of this agent's cluster, or "". If it sees one for the first
// time, it saves that: after the next start, the child may be out of view for a while.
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

// forgetChild clears the child that findChild saved. The agent reaches a leader of its own cluster, so
// the recovery was a mistake. Otherwise the voters would wait for an administrator after the
// next power cut, even if the child is long gone.
func (r *Recovery) forgetChild() {
	child := r.record().Child
	if child == "" {
		return
	}
	if err := r.update(func(rec *record) error { rec.Child = ""; return nil }); err != nil {
		r.cfg.Log.Warn("cannot clear the saved id of the recovered cluster", "error", err)
		return
	}
	r.cfg.Log.Info("this cluster has a leader again: ignoring the cluster that was recovered from it", key.Cluster, child)
}

// isChild reports whether a cluster was made from this agent's one. Those that the administrator
// has disowned do not count, nor does the one that this agent has not made yet.
func (r *Recovery) isChild(clusterID string) bool {
	own, rec := r.cfg.ClusterID(), r.record()
	return own != "" && membership.Descends(clusterID, own) && clusterID != rec.Begun && !slices.Contains(rec.Disowned, clusterID)
}

// childrenInView returns the children of this agent's cluster that gossip shows, sorted.
func (r *Recovery) childrenInView() (children []string) {
	for _, m := range r.cfg.Gossip.Members() {
		if r.isChild(m.ClusterID) {
			children = append(children, m.ClusterID)
		}
	}
	slices.Sort(children)
	return slices.Compact(children)
}

// hasLeader asks the other agents of this agent's cluster whether one of them reaches a
// leader. Then the cluster is not lost, and this agent's vote does no harm.
func (r *Recovery) hasLeader(ctx context.Context) bool {
	own := r.cfg.ClusterID()
	return slices.ContainsFunc(r.askAll(ctx, append(r.places(own), r.memberPlaces()...), survey()), func(a answer) bool {
		return a.ClusterId == own && a.leads()
	})
}

// askedMax limits how many agents are asked for a leader.
const askedMax = 64

// places returns the addresses of other agents of a cluster.
func (r *Recovery) places(clusterID string) (places []string) {
	for _, m := range r.cfg.Gossip.Members() {
		if m.ClusterID == clusterID && m.Address != r.cfg.Address && len(places) < askedMax {
			places = append(places, m.Address)
		}
	}
	return places
}
