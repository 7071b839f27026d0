package recovery

import (
	"context"
	"slices"
	"time"

	"github.com/raftlock/raftlock/agent/cluster/membership"
	"github.com/raftlock/raftlock/internal/chore"
	"github.com/raftlock/raftlock/internal/finding"
)

const (
	// rivalInterval is how often a leader looks for a rival.
	rivalInterval = 4 * time.Second
	// rivalLogInterval is the shortest time between two errors in the log about a rival.
	rivalLogInterval = time.Minute
)

// WatchRivals looks for a rival while this agent leads, and logs the rival that this agent has heard of. A Raft member that
// waits because of a child looks too, so that it knows that cluster's tokens and leases. So does any other agent that has
// no leader and knows of a child, until it has stopped, because no leader will tell it. WatchRivals returns nil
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
		leaderless := r.leaderless() >= rivalInterval
		if leaderless {
			heard = ""
		}
		// If this agent is elected, it repeats what the last leader has said, until it has looked itself.
		found, looked := heard, ""
		if r.cfg.Raft.Term().GetLeading() {
			looked = r.findRival(ctx, relatives())
			found = looked
		} else if r.withheld.Load() {
			looked = r.findRival(ctx, relatives())
		} else if leaderless && r.knownChild() != "" && !r.Stopped() {
			r.findRival(ctx, relatives())
		}
		r.rivalFound.Store(found)
		r.childLeads.Store(r.isChild(looked))

		switch rival := r.RivalProblem(); {
		case rival != nil && time.Since(logged) >= rivalLogInterval:
			r.cfg.Log.Error("more than one cluster grants locks", "advice", finding.Sentence(rival))
			logged, endIsDue = time.Now(), true
		case rival == nil && endIsDue && r.cfg.Reached():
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

// RivalProblem says on which side this agent is, and which cluster to stop. It returns nil if there is no rival, and
// asks no other agent.
func (r *Recovery) RivalProblem() *finding.Finding {
	rival, _ := r.rivalHeard.Load().(string)
	if rival == "" || !r.cfg.Reached() || r.Stopped() { // Doing explains a stop
		return nil
	}
	switch own := r.cfg.ClusterID(); {
	case r.successors().disowns(rival):
		return finding.RivalDisowned.New(finding.Values{"own": own, "other": rival})
	case membership.Descends(rival, own):
		return finding.Rival.New(finding.Values{"own": own, "other": rival})
	case membership.Descends(own, rival):
		return finding.RivalOld.New(finding.Values{"own": own, "other": rival})
	default:
		return finding.RivalOther.New(finding.Values{"own": own, "other": rival})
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
		if membership.Related(own, m.ClusterID) && !m.Dead && !m.NoRaft && m.ServerID != "" && len(places) < askedMax {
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
		if a.leads() && membership.Related(own, a.ClusterId) { // another agent may have got the address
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
