package replica

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/raftlock/raftlock/agent/cluster/membership"
	"github.com/raftlock/raftlock/agent/cluster/succession"
	"github.com/raftlock/raftlock/agent/link/linkpb"
	"github.com/raftlock/raftlock/consensus"
	"github.com/raftlock/raftlock/internal/sleep"
)

const (
	// askTimeout limits succession.Answers, and applyWithin limits succession.HasApplied. A far voter
	// gets its round trip in addition.
	askTimeout  = 500 * time.Millisecond
	applyWithin = 3 * time.Second
	// applyPause is the time between two questions to a voter that is still applying its log.
	applyPause = 50 * time.Millisecond
)

// choose returns the best successor that passes the reason's check. It asks all of them at once, and
// waits only while a better one may still answer. Commits go on meanwhile.
func (s *Server) choose(ctx context.Context, why succession.Reason, voters []succession.Voter) (succession.Voter, error) {
	var asking sync.WaitGroup
	defer asking.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	left := succession.Successors(why, voters)
	checked := make(chan succession.Voter, len(left))
	for _, v := range left {
		asking.Go(func() { checked <- s.check(ctx, why.Check(), v) })
	}
	voters = slices.Clone(voters)
	for len(left) > 0 && !left[0].Answered {
		v := <-checked
		same := func(other succession.Voter) bool { return other.ID == v.ID }
		voters[slices.IndexFunc(voters, same)] = v
		if left = slices.DeleteFunc(left, same); v.Answered {
			left = succession.Successors(why, append(left, v))
		}
	}
	if len(left) == 0 {
		return succession.Voter{}, noSuccessor(why, voters)
	}
	return left[0], nil
}

// noSuccessor says of each voter why it was not chosen.
func noSuccessor(why succession.Reason, voters []succession.Voter) error {
	if len(voters) == 0 {
		return errors.New("there is no other voter")
	}
	var all []string
	for _, v := range voters {
		objection := succession.Objection(why, v)
		switch {
		case objection != "":
		case why.Check() == succession.HasApplied:
			objection = "it is still applying its log, or does not answer"
		default:
			objection = "it does not answer"
		}
		all = append(all, fmt.Sprintf("%s cannot lead now: %s", v.Name, objection))
	}
	return errors.New(strings.Join(all, "; "))
}

// check asks a voter how far it has applied the log, and tries a new connection to it, as every agent
// will if it leads. It returns the voter with what that has shown.
func (s *Server) check(ctx context.Context, check succession.Check, v succession.Voter) succession.Voter {
	if check == succession.Nothing {
		v.Answered = true
		return v
	}
	server, index := serverOf(v), s.changes.Index()
	goal, timeout := uint64(1), askTimeout
	if check == succession.HasApplied {
		goal, timeout = index, applyWithin
	}
	ctx, cancel := context.WithTimeout(ctx, timeout+s.roundTrip(server))
	defer cancel()
	blocked := make(chan bool)
	go func() { blocked <- len(s.unreachable(ctx, []consensus.Server{server})) > 0 }()
	applied := s.appliedAt(ctx, server)
	for applied < goal && check == succession.HasApplied && sleep.For(ctx, applyPause) {
		applied = s.appliedAt(ctx, server)
	}
	v.Answered, v.Lacks, v.Blocked = applied >= goal, behind(index, applied), <-blocked
	return v
}

// appliedAt returns a server's applied index, or 0 if it does not answer. It uses a stale read
// of a dummy lock, whose answer has the index.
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
