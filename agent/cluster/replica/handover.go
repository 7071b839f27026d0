package replica

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/raftlock/raftlock/agent/cluster/membership"
	"github.com/raftlock/raftlock/consensus"
	"github.com/raftlock/raftlock/link/linkpb"
)

const (
	// handOverTries limits the attempts to transfer leadership. An attempt fails if the chosen
	// voter is stopping too.
	handOverTries = 4
	// After a transfer has failed, Raft needs a moment before it accepts the next
	// one.
	handOverPause = 20 * time.Millisecond
	// askTimeout limits one question to other agents.
	askTimeout = 500 * time.Millisecond
)

// errNoSuccessor: this agent leads, but no other voter answers.
var errNoSuccessor = errors.New("no other voter answers")

// HandOver transfers leadership to another voter, if this agent leads, so that stopping the
// agent causes no election timeout. The agent keeps serving meanwhile.
//
// HandOver chooses the new leader itself. Raft would choose the server with the
// longest log, even if that server has been down for a minute. A transfer to such a
// server blocks every log entry for a second and then fails. So HandOver asks the
// voters first, and takes one that answers and has caught up.
func (s *Server) HandOver(ctx context.Context) error {
	return s.handOver(ctx, "this agent is stopping")
}

func (s *Server) handOver(ctx context.Context, why string) error {
	node, l := s.Node(), s.leadingNow()
	if node == nil || l == nil {
		return nil
	}
	var err error
	for try := 0; try < handOverTries && s.Leader() != nil; try++ {
		if try > 0 && !sleep(ctx, handOverPause) {
			break
		}
		to := s.successor(ctx, node)
		if to == nil {
			return errors.Join(errNoSuccessor, err)
		}
		if err = l.transfers.to(ctx, *to, why); err == nil {
			return nil
		}
	}
	if s.Leader() == nil {
		return nil
	}
	return err
}

// successor returns the first voter that answers and has caught up, to within
// behindMax. If none has caught up, it returns the one that lacks the fewest entries.
// If no voter answers, it returns nil.
func (s *Server) successor(ctx context.Context, node *consensus.Node) *consensus.Server {
	servers, err := node.Servers()
	if err != nil {
		return nil // the Raft server is stopping
	}
	servers = slices.DeleteFunc(servers, func(m consensus.Server) bool {
		return !m.Voter || m.ID == s.cfg.Consensus.ServerID || node.Silent(m.ID)
	})
	// Prefer voters whose agents are connected to this leader. Any other may be unable to open
	// connections, and would lose the election.
	if l, links := node.Leadership(), s.Leader(); l != nil && links != nil {
		if unlinked := s.unlinked(l, links, servers); len(unlinked) < len(servers) {
			servers = slices.DeleteFunc(servers, func(m consensus.Server) bool { return slices.Contains(unlinked, m) })
		}
	}
	members := s.Members()
	if fit := slices.DeleteFunc(slices.Clone(servers), func(m consensus.Server) bool {
		return slices.ContainsFunc(members.Servers, func(r *linkpb.RaftServer) bool { return r.ServerId == string(m.ID) && !fitToLead(members, r) })
	}); len(fit) > 0 {
		servers = fit
	}
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	type answer struct {
		*consensus.Server
		applied uint64 // 0: no answer
	}
	answers := make(chan answer, len(servers))
	var asking sync.WaitGroup
	defer asking.Wait()
	defer cancel()
	for _, m := range servers {
		asking.Go(func() { answers <- answer{&m, s.appliedAt(ctx, m)} })
	}
	var best answer
	for range servers {
		x := <-answers
		if x.applied > best.applied {
			best = x
		}
		if best.applied != 0 && behind(node.AppliedIndex(), best.applied) == 0 {
			break
		}
	}
	return best.Server
}

// appliedAt returns a server's applied index, or 0 if it does not answer. It uses a stale read
// of a dummy lock, because every release includes the index in that answer.
func (s *Server) appliedAt(ctx context.Context, m consensus.Server) uint64 {
	for _, at := range membership.Addresses(s.cfg.Gossip, string(m.ID), m.Address) {
		r, err := s.cfg.Network.Ask(ctx, at, &linkpb.Question{
			From: s.cfg.Name, Question: &linkpb.Question_Read{Read: &linkpb.Query{
				Stale: true, Query: &linkpb.Query_Get{Get: &linkpb.GetLock{Lock: "-"}},
			}},
		})
		if err == nil && r.ServerId == string(m.ID) && r.ClusterId == s.cluster() && r.GetRead().GetOk() {
			return r.GetRead().Index
		}
	}
	return 0
}

// sleep waits for d. It returns false if ctx ended first.
func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-ctx.Done():
		return false
	}
}
