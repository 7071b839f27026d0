package replica

import (
	"context"
	"slices"
	"time"

	"github.com/raftlock/raftlock/consensus"
	"github.com/raftlock/raftlock/internal/sleep"
)

// The leader learns of a broken path between followers only after some seconds. But an operator stops
// the next host as soon as a restarted one is healthy, and a restart is just when a firewall that blocks
// only new connections takes effect. So a starting server tries its paths itself, in both directions.

const (
	// cutOffShowsWithin is how long the leader may need to find that a follower is cut off.
	cutOffShowsWithin = 10 * time.Second
	// leaderCheckEvery is how often a starting server looks whether it has a leader.
	leaderCheckEvery = 100 * time.Millisecond
)

// TriesPaths reports whether this server has just started, and may be cut off from the other followers
// without the leader knowing it.
func (s *Server) TriesPaths() bool { return s.triesPaths.Load() }

// tryPaths returns when this server's paths work, when the leader has had the time to judge them, or
// when ctx ends.
func (s *Server) tryPaths(ctx context.Context, node *consensus.Node) {
	defer s.triesPaths.Store(false)
	for leader, _ := node.LeaderAddr(); leader == "" || len(serversOf(node)) == 0; leader, _ = node.LeaderAddr() {
		if !sleep.For(ctx, leaderCheckEvery) {
			return
		}
	}
	ctx, cancel := context.WithTimeout(ctx, cutOffShowsWithin)
	defer cancel()
	for s.cutOff(ctx, node) {
		if !sleep.For(ctx, connectPause) {
			return
		}
	}
}

// cutOff reports whether this follower lacks a path to or from most other followers that the leader reaches.
func (s *Server) cutOff(ctx context.Context, node *consensus.Node) bool {
	self, others := s.cfg.Consensus.ServerID, s.otherVoters(node)
	leader, _ := node.LeaderAddr()
	if leader == self {
		return false
	}
	paths := s.askToConnect(ctx, node.Term(), others)
	followers := slices.DeleteFunc(others, func(m consensus.Server) bool { return m.ID == leader || paths.fails(leader, m.ID) })
	broken := 0
	for _, m := range followers {
		if _, answered := paths[m.ID]; !answered || paths.fails(m.ID, self) {
			broken++
		}
	}
	return broken > len(followers)/2
}
