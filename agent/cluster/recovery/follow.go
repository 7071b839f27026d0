package recovery

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/raftlock/raftlock/agent/cluster/membership"
	"github.com/raftlock/raftlock/fsm/command"
	"github.com/raftlock/raftlock/internal/finding"
	"github.com/raftlock/raftlock/internal/telemetry/key"
)

// Follow moves this agent to a cluster recovered from its own, and returns that cluster's id.
// clusterID may be empty if there is only one. On success the agent begins to stop, and must be
// restarted. A Refusal means that nothing was changed.
func (r *Recovery) Follow(ctx context.Context, clusterID string) (string, error) {
	own, rec := r.cfg.ClusterID(), r.record()
	switch rival := r.RivalProblem(); {
	case rival != nil:
		return "", Refusal(finding.Sentence(rival))
	case own == "":
		return "", refuse("this agent belongs to no cluster yet: it joins one automatically as soon as it finds one")
	case r.cfg.Reached():
		return "", refuse("the cluster of this host works, so there is no need to switch to a recovered one")
	case rec.Next != nil && (clusterID == "" || clusterID == rec.Next.ClusterID):
		return rec.Next.ClusterID, nil
	}
	if other := r.stoppedBy(); clusterID == "" && other != "" && !membership.Descends(other, own) {
		return "", Refusal(finding.Sentence(r.replacedBy(other)))
	}
	children := r.childrenInView()
	if n := len(rec.Disowned); len(children) == 0 && n > 0 {
		children = rec.Disowned[n-1:] // let the administrator undo the last disown
	}
	if clusterID == "" {
		switch len(children) {
		case 0:
			return "", refuse("this host sees no cluster that was made from its own by a recovery: start an agent of the recovered cluster, or check the network")
		case 1:
			clusterID = children[0]
		default:
			return "", refuse("several clusters were made from this host's: %s; give the id of the right one", strings.Join(children, ", "))
		}
	}
	if !membership.Descends(clusterID, own) {
		return "", refuse("cluster %s was not made from this host's cluster, which is %s", clusterID, own)
	}
	if !slices.ContainsFunc(r.askAll(ctx, r.places(clusterID), survey()), func(a answer) bool { return a.ClusterId == clusterID }) {
		return "", refuse("no agent of cluster %s answers: start one, or look at the network", clusterID)
	}
	if r.Stopped() {
		r.reportTokens(ctx) // the answer may have been the first, and Obey would be too late
	}
	return clusterID, r.follow(own, clusterID, false, true)
}

// follow records that this agent joins the recovered cluster (child) at its next start, and stops
// the agent. It is idempotent. givenUp forces the switch even if the old cluster (parent) has a
// leader, and byAdmin even if child was disowned here.
func (r *Recovery) follow(parent, child string, givenUp, byAdmin bool) error {
	own := r.cfg.ClusterID()
	if child != "" && own == child {
		return nil
	}
	if own != parent || !membership.Descends(child, own) || len(child) > idBytesMax {
		return refuse("the agent belongs to another cluster")
	}
	if !givenUp && r.cfg.Reached() {
		return refuse("the agent still reaches a leader of the old cluster")
	}
	err := r.update(func(rec *record) error {
		switch {
		case rec.Next != nil && rec.Next.ClusterID == child:
			return nil
		case rec.Next != nil:
			return refuse("the agent is already switching to cluster %s", rec.Next.ClusterID)
		case slices.Contains(rec.Disowned, child) && !byAdmin:
			return refuse("an administrator has disowned the new cluster")
		}
		server, err := membership.NewID(r.cfg.Rand)
		if err != nil {
			return err
		}
		rec.Next = &next{Parent: parent, Identity: membership.Identity{ServerID: server, ClusterID: child, Version: command.VersionFirst}}
		return nil
	})
	if err != nil {
		return err
	}
	r.cfg.Log.Warn("switching to the recovered cluster", key.Cluster, child, "parent", parent)
	r.cfg.Stop(fmt.Errorf("%w (%s)", ErrStartAgain, child))
	return nil
}

// idBytesMax limits the id of a cluster, as gossip does.
const idBytesMax = 64
