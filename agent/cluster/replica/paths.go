package replica

import (
	"context"
	"os"
	"runtime"
	"slices"
	"sync"
	"time"

	"github.com/raftlock/raftlock/agent/cluster/membership"
	"github.com/raftlock/raftlock/agent/cluster/succession"
	"github.com/raftlock/raftlock/agent/link/linkpb"
	"github.com/raftlock/raftlock/consensus"
	"github.com/raftlock/raftlock/internal/shortage"
	"github.com/raftlock/raftlock/internal/sleep"
)

// paths maps each voter that has answered to the ids of the voters that it cannot connect to.
type paths map[consensus.ServerID][]string

// fails reports whether one voter has said that it cannot connect to another.
func (p paths) fails(from, to consensus.ServerID) bool { return slices.Contains(p[from], string(to)) }

// describe sets Peers and Blocked of some voters. all is the number of voters in the cluster.
func (p paths) describe(voters []succession.Voter, all int) {
	peers := make(map[string]int) // a voter is its own peer
	for a := range p {
		for b := range p {
			if !p.fails(a, b) && !p.fails(b, a) {
				peers[string(a)]++
			}
		}
	}
	for i, v := range voters {
		voters[i].Peers, voters[i].Blocked = peers[v.ID], peers[v.ID] <= all/2
	}
}

// askToConnect has these voters try a new connection to every other voter.
// Answers from another term are ignored, because a transfer would depose a newer leader.
func (s *Server) askToConnect(ctx context.Context, term uint64, voters []consensus.Server) paths {
	ctx, cancel := context.WithTimeout(ctx, 2*s.connectTimeout()+2*s.roundTrip(voters...)) // the question, and their attempts
	defer cancel()
	out := make(paths)
	for i, a := range membership.Each(voters, func(m consensus.Server) *linkpb.TermAnswer {
		a, _ := s.askVoter(ctx, m.ID, m.Address, &linkpb.Term{Connect: true})
		return a
	}) {
		if a != nil && a.Term == term {
			out[voters[i].ID] = a.Unreachable
		}
	}
	return out
}

// unreachable returns the ids of those servers whose hosts accept no new connection from this one.
func (s *Server) unreachable(ctx context.Context, servers []consensus.Server) (ids []string) {
	for i, blocked := range membership.Each(servers, func(m consensus.Server) bool {
		ctx, cancel := withRunningTimeout(ctx, s.connectTimeout()+s.roundTrip(m))
		defer cancel()
		places := membership.Addresses(s.cfg.Gossip, string(m.ID), m.Address)
		return !slices.Contains(membership.Each(places, func(at string) bool { return s.blocked(ctx, at) }), false)
	}) {
		if blocked {
			ids = append(ids, string(servers[i].ID))
		}
	}
	return ids
}

// blocked reports whether the network refuses a connection, or has not made it when ctx ends.
func (s *Server) blocked(ctx context.Context, address string) bool {
	for {
		err := s.cfg.Network.Connect(ctx, address)
		if err == nil || shortage.Is(err) {
			return false
		}
		// The dialer has a timeout of its own, which also passes while this process does not run.
		if !os.IsTimeout(err) || !sleep.For(ctx, retryPause) {
			return true
		}
	}
}

// timeoutSteps is how many times the process must have run before withRunningTimeout ends.
const timeoutSteps = 10

// withRunningTimeout is like context.WithTimeout, but a pause of this process uses up only one step of
// the time. A starved process would otherwise blame the network for an answer that it had no chance to read.
func withRunningTimeout(ctx context.Context, timeout time.Duration) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	var counting sync.WaitGroup
	counting.Go(func() {
		defer cancel()
		for step := 0; step < timeoutSteps && sleep.For(ctx, timeout/timeoutSteps); step++ {
			runtime.Gosched() // a timer's goroutine overtakes those that the network has woken
		}
	})
	return ctx, func() {
		cancel()
		counting.Wait()
	}
}

// connectTimeout limits an attempt to connect to a near host.
func (s *Server) connectTimeout() time.Duration { return s.cfg.Consensus.ElectionTimeout / 2 }

// roundTrip returns the longest round trip to these voters, or 0 if they are near.
func (s *Server) roundTrip(voters ...consensus.Server) (longest time.Duration) {
	if node := s.Node(); node != nil {
		for _, m := range voters {
			longest = max(longest, node.Peer(m.ID).RoundTrip)
		}
	}
	return longest
}
