package membership

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/raftlock/raftlock/agent/link/linkpb"
	"github.com/raftlock/raftlock/internal/finding"
)

// leaderlessMin is how long a cluster must be leaderless before a new agent considers it lost.
// An election takes much less.
const leaderlessMin = 20 * time.Second

// leaderState is an agent's answer to the question whether it reaches a leader.
type leaderState int

const (
	unknown leaderState = iota // no answer, or the agent had a leader recently
	works                      // the agent reaches a leader
	lost                       // the agent has reached no leader for leaderlessMin
)

// earlierLost reports whether all clusters in view from which clusterID was recovered are lost.
// If one still has a leader, the recovery was a mistake, and joining the recovered cluster could
// grant locks that are held in the old one. If unsure, earlierLost returns false and sets the
// status. If the old cluster works, and no agent of the recovered one lives, it joins the old one.
func (b *Bootstrap) earlierLost(ctx context.Context, clusterID string, v snapshot) bool {
	var unsure []string
	earlier := slices.DeleteFunc(slices.Clone(v.members), func(m Member) bool {
		return b.isSelf(m) || !Descends(clusterID, m.ClusterID)
	})
	for i, c := range Each(earlier, func(m Member) leaderState { return b.askForLeader(ctx, m) }) {
		switch m := earlier[i]; {
		case c == works && !slices.ContainsFunc(alive(v.members), func(m Member) bool { return m.ClusterID == clusterID }):
			b.joinExisting(ctx, m.ClusterID, v)
			return false
		case c == works:
			v.clusters = []string{m.ClusterID, clusterID}
			b.reportClusters(v, "")
			b.setDoing(finding.NoClusterSeveral.New(finding.Values{"clusters": strings.Join(v.clusters, " ")}))
			return false
		case c == unknown && !m.Dead:
			unsure = append(unsure, m.Name)
		}
	}
	if len(unsure) > 0 {
		b.setDoing(finding.NoClusterRecovered.New(finding.Values{"agents": strings.Join(unsure, " ")}))
	}
	return len(unsure) == 0
}

// askForLeader asks an agent whether it reaches a leader.
func (b *Bootstrap) askForLeader(ctx context.Context, m Member) leaderState {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	a, err := b.cfg.Ask.Ask(ctx, m.Address, &linkpb.Question{
		From:     b.cfg.Name,
		Question: &linkpb.Question_Recovery{Recovery: &linkpb.Recovery{Recovery: &linkpb.Recovery_Survey{Survey: &linkpb.Survey{}}}},
	})
	found := a.GetRecovery()
	// A voter that waits for an administrator publishes no server id.
	other := a.GetAgent() != m.Name || m.ServerID != "" && a.GetServerId() != m.ServerID
	switch {
	case err != nil || found == nil || other:
		return unknown
	case found.GetLeader():
		return works
	case time.Duration(found.GetLeaderlessNanos()) >= leaderlessMin:
		return lost
	}
	return unknown
}
