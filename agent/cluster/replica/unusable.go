package replica

import (
	"context"
	"slices"
	"time"

	"github.com/raftlock/raftlock/agent/cluster/succession"
	"github.com/raftlock/raftlock/consensus"
	"github.com/raftlock/raftlock/internal/sleep"
)

// A leader must step down if a firewall cuts it off from the agents. Raft may not notice, because
// Raft connects from the leader to the followers, while agents connect to the leader.
//
// The leader steps down only if TCP connects fail. The kernel accepts connections however busy the
// agent is, and a busy agent gives its own attempts more time (paths.go). So overload is not mistaken
// for a firewall.

const (
	// useCheckEvery is how often a leader checks that the voters' agents are connected to it.
	useCheckEvery = 100 * time.Millisecond
	// linkWithin is how long the voters' agents get to connect to a new leader.
	linkWithin = 400 * time.Millisecond
	// linkSilentAfter is how long an agent counts as connected after its last heartbeat. An idle agent
	// sends one every 1.1 s.
	linkSilentAfter = 1300 * time.Millisecond
	// connectPause is the minimum time between two rounds of attempts to connect.
	connectPause = time.Second
)

// leaveIfUnusable steps down if the other agents cannot use this leader. It returns when it has
// done so, or when ctx ends.
func (s *Server) leaveIfUnusable(ctx context.Context, work *leading) {
	l := work.leadership
	log := s.cfg.Consensus.Log.With("term", l.Term(), "address", s.cfg.Consensus.Address)
	for wait := linkWithin; sleep.For(ctx, wait); {
		wait = useCheckEvery
		if !s.history.Allows(succession.Unreachable, s.cfg.Clock()) {
			continue
		}
		others := s.otherVoters(l.Node())
		if unlinked := s.unlinked(work, others); len(unlinked) > len(others)/2 {
			wait = connectPause
			if successors := s.successorsIfBlocked(ctx, work, others, unlinked); len(successors) > 0 {
				log.Warn("most voters cannot connect to this leader: handing over")
				if err := work.handOver(ctx, succession.Unreachable, successors); err != nil && ctx.Err() == nil {
					l.Resign()
				}
				return
			}
		}
		// Resign if most voters are unreachable: this leader can neither renew leases nor transfer
		// leadership.
		if l.ConfirmFails() {
			wait = connectPause
			if len(s.unreachable(ctx, others)) > len(others)/2 && ctx.Err() == nil && l.ConfirmFails() && l.ResignCutOff() {
				log.Warn("this leader cannot connect to most voters: resigning")
				s.history.Tries(succession.Unreachable, succession.Voter{}, s.cfg.Clock())
				return
			}
		}
	}
}

func (s *Server) otherVoters(node *consensus.Node) []consensus.Server {
	return slices.DeleteFunc(serversOf(node), func(m consensus.Server) bool { return !m.Voter || m.ID == s.cfg.Consensus.ServerID })
}

// unlinked returns the voters that answer Raft, but whose agents send this leader no heartbeats.
func (s *Server) unlinked(l *leading, voters []consensus.Server) []consensus.Server {
	return slices.DeleteFunc(slices.Clone(voters), func(m consensus.Server) bool {
		return l.leadership.Contact(m.ID).Silence > 0 || s.linked(l.AgentsOf(string(m.ID)))
	})
}

// successorsIfBlocked returns who may take over, if most other voters send no heartbeats and cannot
// connect to this leader. It returns none otherwise, and also if no voter can connect to a majority,
// as when the port is closed on every host.
func (s *Server) successorsIfBlocked(ctx context.Context, work *leading, others, unlinked []consensus.Server) []succession.Voter {
	l := work.leadership
	paths := s.askToConnect(ctx, l.Term(), slices.DeleteFunc(slices.Clone(others), func(m consensus.Server) bool { return l.Contact(m.ID).Silence > 0 }))
	blocked := 0
	for _, m := range unlinked {
		if paths.fails(m.ID, s.cfg.Consensus.ServerID) {
			blocked++
		}
	}
	if blocked <= len(others)/2 {
		return nil
	}
	members := work.members()
	_, voters := work.voters(members)
	for i := range voters {
		v, id := &voters[i], consensus.ServerID(voters[i].ID)
		v.Unlinked, v.NotCounted = false, "" // a missing link is this leader's fault
		v.Lacks = max(memberWith(members, id).GetBehind(), behind(l.Node().LastIndex(), l.Contact(id).Has))
	}
	paths.describe(voters, len(others)+1)
	return succession.Successors(succession.Unreachable, voters)
}
