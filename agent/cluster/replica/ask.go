package replica

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/raftlock/raftlock/agent/cluster/membership"
	"github.com/raftlock/raftlock/agent/link/linkpb"
	"github.com/raftlock/raftlock/consensus"
	"github.com/raftlock/raftlock/internal/sleep"
)

// AskTerm implements consensus.Asker. It asks a voter's agent for its current term. The leader uses the answers to
// prove that it still leads.
func (s *Server) AskTerm(ctx context.Context, server consensus.ServerID, address string) (uint64, error) {
	t, err := s.askVoter(ctx, server, address, &linkpb.Term{})
	return t.GetTerm(), err
}

// AskVoter implements consensus.Asker. It asks a voter for its last log entry, and whether its log
// may have lost entries, in which case its vote is ignored.
func (s *Server) AskVoter(ctx context.Context, server consensus.ServerID, address string, candidate *consensus.Candidate) (consensus.Voter, error) {
	q := &linkpb.Term{Election: true}
	if candidate != nil {
		q.Candidate = &linkpb.LogEnd{Term: candidate.LogEnd.Term, Index: candidate.LogEnd.Index}
		for _, m := range candidate.Members {
			q.CandidateMembers = append(q.CandidateMembers, &linkpb.RaftServer{ServerId: string(m.ID), Address: m.Address, Voter: m.Voter})
		}
	}
	t, err := s.askVoter(ctx, server, address, q)
	if err != nil {
		return consensus.Voter{}, err
	}
	status := consensus.LogUnknown
	if candidate != nil {
		status = logStatuses[t.Memory]
	}
	return consensus.Voter{
		LogEnd:   consensus.LogEnd{Term: t.LogEnd.GetTerm(), Index: t.LogEnd.GetIndex()},
		Log:      status,
		Standby:  t.Standby,
		Leader:   consensus.ServerID(t.LeaderId),
		SilentIn: t.SilentIn,
		Electing: t.Electing,

		DiskDelay: time.Duration(min(t.DiskDelayNanos, uint64(time.Hour))),
	}, nil
}

// askVoter asks a server at both its gossip address and its address in Raft's configuration.
// Addresses can be reused, so an answer counts only if its server id and cluster id match.
func (s *Server) askVoter(ctx context.Context, server consensus.ServerID, address string, q *linkpb.Term) (*linkpb.TermAnswer, error) {
	places := membership.Addresses(s.cfg.Gossip, string(server), address)
	if len(places) == 1 { // the usual case, and on the path of every leadership check
		return s.askVoterAt(ctx, server, places[0], q)
	}
	ctx, cancel := context.WithCancel(ctx)
	type answer struct {
		term *linkpb.TermAnswer
		err  error
	}
	answers := make(chan answer, len(places))
	var asking sync.WaitGroup
	defer asking.Wait()
	defer cancel()
	for _, place := range places {
		asking.Go(func() {
			term, err := s.askVoterAt(ctx, server, place, q)
			answers <- answer{term, err}
		})
	}
	var errs []error
	for range places {
		x := <-answers
		if x.err == nil {
			return x.term, nil
		}
		errs = append(errs, x.err)
	}
	return nil, errors.Join(errs...)
}

func (s *Server) askVoterAt(ctx context.Context, server consensus.ServerID, address string, q *linkpb.Term) (*linkpb.TermAnswer, error) {
	r, err := s.cfg.Network.Ask(ctx, address, &linkpb.Question{From: s.cfg.Name, Question: &linkpb.Question_Term{Term: q}})
	if err != nil {
		return nil, err
	}
	t := r.GetTerm()
	if t == nil || !t.Member {
		return nil, fmt.Errorf("%s at %s is not a Raft member", r.Agent, address)
	}
	if r.ServerId != string(server) || r.ClusterId != s.cluster() {
		return nil, fmt.Errorf("%s is the address of server %s of cluster %s, not of server %s", address, r.ServerId, r.ClusterId, server)
	}
	return t, nil
}

// lostPause is the delay between probes of a lost leader's address.
const lostPause = 20 * time.Millisecond

// LeaderLost is called when this agent's connection to the leader breaks. If the leader's process
// has exited, an election can start without waiting for the heartbeat timeout.
func (s *Server) LeaderLost(serverID, address string) {
	if serverID != string(s.cfg.Consensus.ServerID) {
		s.history.Followed()
	}
	if node := s.Node(); node != nil {
		node.LeaderLost(consensus.ServerID(serverID), func(ctx context.Context, term uint64) bool {
			return s.hasEnded(ctx, serverID, address, term)
		})
	}
}

// hasEnded probes the leader's address until the connection is refused or an agent answers. It
// reports whether the leader has certainly exited or stepped down.
func (s *Server) hasEnded(ctx context.Context, leader, address string, term uint64) bool {
	q := &linkpb.Question{From: s.cfg.Name, Question: &linkpb.Question_Term{Term: &linkpb.Term{}}}
	for {
		if errors.Is(s.cfg.Network.Connect(ctx, address), syscall.ECONNREFUSED) {
			return true
		}
		if r, err := s.cfg.Network.Ask(ctx, address, q); err == nil {
			// A restarted leader has the same server id and term, but no longer names itself as leader.
			t := r.GetTerm()
			return r.ServerId == leader && (!t.GetMember() || t.Term == term && t.LeaderId != leader)
		}
		if !sleep.For(ctx, lostPause) {
			return false
		}
	}
}

// cluster returns the id of the cluster for which the server was started.
func (s *Server) cluster() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.clusterID
}

const (
	// viewTimeout is how long a server that seems to be the only voter waits for gossip to show
	// other agents.
	viewTimeout = time.Second
	// outgrownTimeout limits the requests that outgrown sends.
	outgrownTimeout = time.Second
)

// outgrown implements consensus.Config.Outgrown: it reports whether another voter has a newer log
// than end. It asks the known members, and the possible voters in gossip.
func (s *Server) outgrown(known []consensus.Server, end consensus.LogEnd) bool {
	var places []string
	for _, m := range known {
		places = append(places, membership.Addresses(s.cfg.Gossip, string(m.ID), m.Address)...)
	}
	alone := func() bool { // gossip always lists this agent itself
		return !slices.ContainsFunc(s.cfg.Places(), func(place string) bool { return place != s.cfg.Consensus.Address })
	}
	for began := time.Now(); s.cfg.ExpectsOthers() && alone() && time.Since(began) < viewTimeout; {
		time.Sleep(viewTimeout / 10)
	}
	places = append(places, s.cfg.Places()...)
	slices.Sort(places)
	ctx, cancel := context.WithTimeout(context.Background(), outgrownTimeout) // the caller, consensus.Open, has no context
	defer cancel()
	return slices.Contains(membership.Each(slices.Compact(places), func(place string) bool {
		r, err := s.cfg.Network.Ask(ctx, place, &linkpb.Question{
			From: s.cfg.Name, Question: &linkpb.Question_Term{Term: &linkpb.Term{Election: true}},
		})
		if err != nil || r.ClusterId != s.cluster() || r.ServerId == string(s.cfg.Consensus.ServerID) {
			return false
		}
		t := r.GetTerm()
		theirs := consensus.LogEnd{Term: t.GetLogEnd().GetTerm(), Index: t.GetLogEnd().GetIndex()}
		return t.GetMember() && !t.GetStandby() && theirs.Compare(end) > 0
	}), true)
}
