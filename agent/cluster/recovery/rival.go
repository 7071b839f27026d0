package recovery

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/raftlock/raftlock/agent/cluster/membership"
	"github.com/raftlock/raftlock/internal/chore"
)

const (
	// rivalInterval is how often a leader looks for a rival.
	rivalInterval = 4 * time.Second
	// rivalLogInterval is the shortest time between two errors in the log about a rival.
	rivalLogInterval = time.Minute

	// rivalHeadline begins the status of an agent whose cluster has a rival, and is the message in its log.
	rivalHeadline = "more than one cluster grants locks"
	rivalSteps    = "see docs/recover.md#if-the-old-cluster-returns"
)

// WatchRivals looks for a rival while this agent leads, and logs the rival that this agent has heard of. A Raft member that
// waits because of a child looks too, so that it knows that cluster's tokens and leases. WatchRivals returns nil
// when ctx ends. It is no part of Watch, because its questions can be slow, and leaderless relies on that loop's pace.
func (r *Recovery) WatchRivals(ctx context.Context) error {
	var logged time.Time
	endIsDue := false // the log has named a rival, and has not yet said that it is gone
	relatives := r.watchRelatives()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-chore.After(rivalInterval):
		}
		heard, _ := r.rivalHeard.Load().(string)
		if r.leaderless() >= rivalInterval {
			heard = ""
		}
		// If this agent is elected, it repeats what the last leader has said, until it has looked itself.
		found, looked := heard, ""
		if r.cfg.Raft.Term().GetLeading() {
			looked = r.findRival(ctx, relatives())
			found = looked
		} else if r.withheld.Load() || r.cfg.Raft.Node() != nil && r.isChild(heard) { // a leader of the previous release only reports a child
			looked = r.findRival(ctx, relatives())
		}
		r.rivalFound.Store(found)
		r.childLeads.Store(r.isChild(looked))

		switch advice := r.rivalAdvice(); {
		case advice != "" && time.Since(logged) >= rivalLogInterval:
			r.cfg.Log.Error(rivalHeadline, "advice", advice)
			logged, endIsDue = time.Now(), true
		case advice == "" && endIsDue && r.cfg.Reached():
			r.cfg.Log.Info("the other cluster has lost its leader, or is out of reach")
			endIsDue = false
		}
	}
}

// RivalFound returns the id of the rival that this agent reports if it leads, or "".
func (r *Recovery) RivalFound() string {
	id, _ := r.rivalFound.Load().(string)
	return id
}

// HearRival records what this agent's leader has said: the id of a rival, or "" if it knows of none.
func (r *Recovery) HearRival(clusterID string) { r.rivalHeard.Store(clusterID) }

// RivalProblem returns the status text about a rival of this agent's cluster, or "". It asks no other agent.
func (r *Recovery) RivalProblem() string {
	if advice := r.rivalAdvice(); advice != "" {
		return rivalHeadline + ": " + advice
	}
	return ""
}

// rivalAdvice says on which side this agent is, and which cluster to stop. It returns "" if there is no rival.
func (r *Recovery) rivalAdvice() string {
	rival, _ := r.rivalHeard.Load().(string)
	if rival == "" || !r.cfg.Reached() || r.Stopped() { // Doing explains a stop
		return ""
	}
	switch own := r.cfg.ClusterID(); {
	case r.successors().disowns(rival):
		return fmt.Sprintf("this host is in the cluster %s, which an administrator has kept, and the disowned cluster %s has a leader again; "+
			"stop all agents of the disowned cluster: %s", own, rival, rivalSteps)
	case membership.Descends(rival, own):
		return fmt.Sprintf("this host is in the old cluster %s, and the recovered cluster %s has a leader too; %s", own, rival, rivalSteps)
	case membership.Descends(own, rival):
		return fmt.Sprintf("this host is in the recovered cluster %s, and the old cluster %s has a leader too; "+
			"if that does not stop within seconds, its status says why: %s", own, rival, rivalSteps)
	default:
		return fmt.Sprintf("this host is in the recovered cluster %s, and cluster %s, from another recovery, has a leader too; "+
			"choose one of them, and stop all agents of the other: %s", own, rival, rivalSteps)
	}
}

// watchRelatives returns a function that returns the result of relatives. It goes through the list of agents only if
// that has changed, so that an idle leader has no work that grows with the cluster.
func (r *Recovery) watchRelatives() func() []string {
	changed, places := r.cfg.Gossip.Changed(), r.relatives()
	return func() []string {
		select {
		case <-changed:
			changed = r.cfg.Gossip.Changed()
			places = r.relatives()
		default:
		}
		return places
	}
}

// relatives returns the addresses of the agents that could lead a related cluster.
func (r *Recovery) relatives() (places []string) {
	own := r.cfg.ClusterID()
	for _, m := range r.cfg.Gossip.Members() {
		// A leader is among the agents that run Raft. A voter that waits for an administrator publishes no server id.
		if related(own, m.ClusterID) && !m.Dead && !m.NoRaft && m.ServerID != "" && len(places) < askedMax {
			places = append(places, m.Address)
		}
	}
	return places
}

// findRival asks the agents at these addresses, and returns the id of a related cluster that has a leader, or "". Of several, it
// returns the one that has been through the most recoveries, so that every cluster but the newest learns that it is an old one.
func (r *Recovery) findRival(ctx context.Context, places []string) (rival string) {
	own := r.cfg.ClusterID()
	var rivals []string
	for _, a := range r.askAll(ctx, places, survey()) {
		if a.leads() && related(own, a.ClusterId) { // another agent may have got the address
			rivals = append(rivals, a.ClusterId)
		}
	}
	slices.Sort(rivals)
	for _, id := range rivals {
		if rival == "" || membership.Descends(id, rival) {
			rival = id
		}
	}
	return rival
}

// related reports whether two different clusters go back to the same founding.
func related(own, other string) bool {
	founded, _, _ := strings.Cut(own, "-") // see membership.ChildID
	return other != own && (other == founded || membership.Descends(other, founded))
}
