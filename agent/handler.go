package agent

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/raftlock/raftlock/agent/cluster/membership"
	"github.com/raftlock/raftlock/agent/link"
	"github.com/raftlock/raftlock/agent/link/linkpb"
	"github.com/raftlock/raftlock/agent/local/plain"
	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/internal/finding"
)

// membersTimeout limits a request for the Raft configuration.
const membersTimeout = 500 * time.Millisecond

// leaderMembersTimeout replaces it while the leader answers heartbeats. Only the leader knows which voters
// count, so it is worth the time of a new connection between continents.
const leaderMembersTimeout = 1500 * time.Millisecond

var _ link.Handler = (*Agent)(nil)

// Admit decides whether to accept a link from another agent. Only a leader whose Establish command
// has been applied accepts links.
func (a *Agent) Admit(h *linkpb.Hello) *linkpb.Welcome {
	version, common := link.Version(h)
	w := &linkpb.Welcome{Version: version, ServerId: a.ServerID()}
	leader, clusterID := a.raft.Leader(), a.ClusterID()
	switch {
	case clusterID == "" || h.ClusterId != clusterID:
		w.Refusal = linkpb.Welcome_REFUSAL_WRONG_CLUSTER
	case !common:
		w.Refusal = linkpb.Welcome_REFUSAL_VERSION
	case leader == nil:
		w.Refusal = linkpb.Welcome_REFUSAL_NOT_LEADER
		w.LeaderAddress = a.raft.Term().GetLeaderAddress()
	case leader.HasNewerLink(h):
		w.Refusal = linkpb.Welcome_REFUSAL_OLD_LINK
	default:
		w.Term, w.FirstPrefixes = leader.Term(), a.cfg.Tenants.firstPrefixesFor(h)
	}
	return w
}

// Link serves an admitted link until the link ends.
func (a *Agent) Link(h *linkpb.Hello, w *linkpb.Welcome, conn link.DownConn) {
	leader := a.raft.Leader()
	if leader == nil || leader.Term() != w.Term {
		conn.Close()
		return
	}
	leader.Serve(h, conn)
}

// Answer serves a unary request from another agent.
func (a *Agent) Answer(ctx context.Context, q *linkpb.Question) (*linkpb.Answer, error) {
	a.recovery.Hear(q.Successors)
	out := &linkpb.Answer{ClusterId: a.ClusterID(), ServerId: a.ServerID(), Agent: a.cfg.Name, Incarnation: a.cfg.Incarnation}
	switch q := q.Question.(type) {
	case *linkpb.Question_Term:
		a.duplicates.Heard(q.Term.GetTwin())
		term := a.raft.AnswerTerm(ctx, q.Term)
		if term.Relay = a.router.RelayOffer(); q.Term.GetElection() {
			term.Awaits = a.recovery.AwaitsLeases().GetText()
		}
		out.Answer = &linkpb.Answer_Term{Term: term}
	case *linkpb.Question_Founding:
		f := a.bootstrap.Answer(q.Founding)
		if f == nil {
			return nil, errors.New("cannot answer the bootstrap request: its type is unknown, or this agent's disk has failed")
		}
		out.Answer = &linkpb.Answer_Founding{Founding: f}
	case *linkpb.Question_Recovery:
		out.Answer = &linkpb.Answer_Recovery{Recovery: a.recovery.Answer(q.Recovery)}
	case *linkpb.Question_Members:
		out.Answer = &linkpb.Answer_Members{Members: a.ownMembers(q.Members)}
	case *linkpb.Question_Order:
		out.Answer = &linkpb.Answer_Order{Order: a.raft.Order(ctx, q.Order)}
	case *linkpb.Question_Read:
		out.Answer = &linkpb.Answer_Read{Read: a.stale.ReadForOthers(ctx, q.Read)}
	default:
		return nil, errors.New("unknown type of peer request; the agents may run different versions")
	}
	out.Successors = a.recovery.Successors() // last, so that it is no older than the rest of the answer
	return out, nil
}

// Snapshot sends a snapshot of this agent's replica to an agent that has none.
func (a *Agent) Snapshot(ctx context.Context, q *linkpb.SnapshotRequest, send func(*linkpb.SnapshotPart) error) error {
	return a.stale.SnapshotForOthers(ctx, q, send)
}

// Members asks the leader at this address for the Raft configuration and its planned changes. If
// that fails, Members returns only the configuration in this agent's own replica.
func (a *Agent) Members(ctx context.Context, leader string) *linkpb.MembersAnswer {
	return a.membersFrom(ctx, leader, &linkpb.Members{})
}

// BriefSurvey returns the obstacle that Survey finds while a leader is reachable. It asks nobody but that
// leader, and only about the members.
func (a *Agent) BriefSurvey(ctx context.Context, leader string) (members *linkpb.MembersAnswer, obstacle *finding.Finding) {
	members = a.membersFrom(ctx, leader, &linkpb.Members{Brief: true})
	return members, a.diskObstacle(members, a.router.Leader().ServerID)
}

func (a *Agent) membersFrom(ctx context.Context, leader string, q *linkpb.Members) *linkpb.MembersAnswer {
	if leader != "" && !a.router.IsOwn(leader) {
		members, err := a.askMembersFor(ctx, leader, q)
		if err == nil {
			return members
		}
	}
	return a.ownMembers(q)
}

// Order forwards an administrator's request to the leader. If the leader refuses it, the answer
// says why. Order is idempotent.
func (a *Agent) Order(ctx context.Context, o *linkpb.Order) (*linkpb.OrderAnswer, error) {
	q := &linkpb.Question{From: a.cfg.Name, Question: &linkpb.Question_Order{Order: o}}
	at, ask := a.router.Leader().Path(), a.cfg.Network.Ask
	if at == "" {
		return nil, errors.Join(plain.ErrNotSent, plain.Unreached(a.Reach()))
	}
	if a.router.IsOwn(at) {
		ask = func(ctx context.Context, _ string, q *linkpb.Question) (*linkpb.Answer, error) {
			return a.Answer(ctx, q)
		}
	}
	r, err := ask(ctx, at, q)
	if err != nil {
		return nil, errors.Join(plain.ErrUnknown, err)
	}
	return r.GetOrder(), nil
}

// askMembers asks another agent for the Raft configuration.
func (a *Agent) askMembers(ctx context.Context, at string) (*linkpb.MembersAnswer, error) {
	return a.askMembersFor(ctx, at, &linkpb.Members{})
}

func (a *Agent) askMembersFor(ctx context.Context, at string, q *linkpb.Members) (*linkpb.MembersAnswer, error) {
	timeout := membersTimeout
	if a.Reach() == api.Reason_REASON_OK {
		timeout = leaderMembersTimeout
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	r, err := a.cfg.Network.Ask(ctx, at, &linkpb.Question{
		From: a.cfg.Name, Question: &linkpb.Question_Members{Members: q},
	})
	if err != nil {
		return nil, err
	}
	if r.ClusterId != a.ClusterID() {
		return nil, fmt.Errorf("%s at %s belongs to another cluster", r.Agent, at)
	}
	return r.GetMembers(), nil
}

// membersNow asks the leader for the Raft members and the target number of voters.
func (a *Agent) membersNow(ctx context.Context) ([]membership.Member, int, error) {
	members, err := a.askMembers(ctx, a.router.Leader().Path())
	var out []membership.Member
	for _, s := range members.GetServers() {
		out = append(out, membership.Member{Name: s.Name, ServerID: s.ServerId, Address: s.Address, ClusterID: a.ClusterID()})
	}
	return out, int(members.GetVoters()), err
}
