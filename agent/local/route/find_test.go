package route

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlock/raftlock/agent/link"
	"github.com/raftlock/raftlock/agent/link/linkpb"
	api "github.com/raftlock/raftlock/api/raftlock/v1"
)

// crowd is a gossip pool of many agents. As far as gossip knows, each of them may be
// a voter.
type crowd []Agent

func (c crowd) Agents() []Agent               { return c }
func (c crowd) Address(string) (string, bool) { return "", false }

// noRaft is the Raft server of an agent that runs none.
type noRaft struct{}

func (noRaft) Runs() bool                { return false }
func (noRaft) Term() *linkpb.TermAnswer  { return &linkpb.TermAnswer{} }
func (noRaft) OtherMembers() []string    { return nil }
func (noRaft) LeaderLost(string, string) {}

// Even among very many agents, and whatever their names are, a voter is asked soon.
// Once it has said that it is a Raft member, it is asked every time.
func TestVotersAreFoundInACrowd(t *testing.T) {
	var all crowd
	for i := range 4 * askedMax {
		all = append(all, Agent{
			ServerID: fmt.Sprint(i), Address: fmt.Sprintf("h%d:1", i), ClusterID: "c",
		})
	}
	last := all[len(all)-1]
	r := New(Config{Gossip: all, Raft: noRaft{}})
	rounds := 0
	for ; !slices.Contains(r.Voters(), last.Address); rounds++ {
		if rounds == 1000 {
			t.Fatal("never asked")
		}
	}
	r.noteMember(last.ServerID)
	for range 100 {
		if asked := r.Voters(); len(asked) != askedMax || asked[0] != last.Address {
			t.Fatalf("asks %d, %s first", len(asked), asked[0])
		}
	}
}

// Agents that are still joining do not ask each other who leads.
func TestJoiningAgentsAreNotAsked(t *testing.T) {
	pool := crowd{{ServerID: "v", Address: "v", ClusterID: "c"}, {ServerID: "new", Address: "new"}}
	if asked := New(Config{Gossip: pool, Raft: noRaft{}}).addresses(0); !slices.Equal(asked, []string{"v"}) {
		t.Errorf("asks %v", asked)
	}
}

// answering is a network in which an agent answers at each address that is a key.
type answering struct {
	link.Network
	answers map[string]*linkpb.TermAnswer
}

func (n answering) Ask(_ context.Context, at string, _ *linkpb.Question) (*linkpb.Answer, error) {
	a := n.answers[at]
	if a == nil {
		return nil, errors.New("nobody answers")
	}
	return &linkpb.Answer{ClusterId: "c", ServerId: at, Answer: &linkpb.Answer_Term{Term: a}}, nil
}

// Standbys know who leads, but they are no part of a majority.
func TestStandbysMakeNoMajority(t *testing.T) {
	pool := crowd{{ServerID: "v", Address: "v"}, {ServerID: "s1", Address: "s1"}, {ServerID: "s2", Address: "s2"}}
	standby := &linkpb.TermAnswer{Member: true, Standby: true, Term: 2, Voters: 3, LeaderAddress: "v"}
	r := New(Config{Gossip: pool, Raft: noRaft{}, ClusterID: func() string { return "c" }, Network: answering{answers: map[string]*linkpb.TermAnswer{
		"v": {Member: true, Leading: true, Term: 2, Voters: 3}, "s1": standby, "s2": standby,
	}}})
	if p := r.findLeader(t.Context(), r.Voters(), 3, 0); p.leader.address != "v" || p.answered != 1 || p.voters != 3 {
		t.Errorf("found %+v", p)
	}
}

// Agents that run no Raft server are not asked who leads. But gossip may be out of date, so one of them is
// asked while no majority answers, and from then on if it turns out to be a member.
func TestOnlyRaftMembersAreAsked(t *testing.T) {
	pool := crowd{{ServerID: "gone", Address: "gone", ClusterID: "c"}, {ServerID: "v", Address: "v", NoRaft: true}, {ServerID: "x", Address: "x", NoRaft: true}}
	s := search{Router: New(Config{Gossip: pool, Raft: noRaft{}, ClusterID: func() string { return "c" }, Network: answering{answers: map[string]*linkpb.TermAnswer{
		"v": {Member: true, Leading: true, Term: 2, Voters: 1}, "x": {},
	}}})}
	if p := s.ask(t.Context()); p.asked != 1 {
		t.Errorf("asks %d agents", p.asked)
	}
	s.silent = roundsWithoutQuorum
	for polls := 0; s.ask(t.Context()).leader.address != "v"; polls++ {
		if polls == 1000 {
			t.Fatal("the leader is never asked")
		}
	}
	s.silent = 0
	if p := s.ask(t.Context()); p.asked != 2 || p.leader.address != "v" {
		t.Errorf("found %+v", p)
	}
}

// winning is a Raft server that leads from the second time that it is asked.
type winning struct {
	noRaft
	asked int
}

func (w *winning) Term() *linkpb.TermAnswer {
	w.asked++
	return &linkpb.TermAnswer{Member: true, Term: 3, Voters: 3, Leading: w.asked > 1}
}

func TestWinnerNeedsNoSecondPoll(t *testing.T) {
	r := New(Config{Address: "self", Raft: new(winning), Network: answering{}})
	if p := r.findLeader(t.Context(), []string{"self", "other"}, 3, 0); p.leader != (target{"self", 3}) {
		t.Errorf("found %+v", p)
	}
}

// distant is a network whose answers take a round trip.
type distant struct {
	answering
	trip time.Duration
}

func (n distant) Ask(ctx context.Context, at string, q *linkpb.Question) (*linkpb.Answer, error) {
	time.Sleep(n.trip)
	return n.answering.Ask(ctx, at, q)
}

// A near winner would only refuse the link.
func TestFarWinnerIsFoundBeforeItsFirstCommit(t *testing.T) {
	for name, c := range map[string]struct {
		trip  time.Duration
		names string
		want  target
	}{
		"far":                  {farAnswer, "winner", target{"winner", 3}},
		"near":                 {time.Millisecond, "winner", target{}},
		"named only by others": {farAnswer, "", target{}},
	} {
		synctest.Test(t, func(t *testing.T) {
			voters := answering{answers: map[string]*linkpb.TermAnswer{
				"winner": {Member: true, Term: 3, Voters: 3, LeaderId: c.names},
				"other":  {Member: true, Term: 3, Voters: 3, LeaderId: "winner", LeaderAddress: "winner"},
			}}
			r := New(Config{Raft: noRaft{}, ClusterID: func() string { return "c" }, Network: distant{voters, c.trip}})
			if p := r.findLeader(t.Context(), []string{"other"}, 3, 0); p.leader != c.want {
				t.Errorf("%s: found %+v, want %+v", name, p.leader, c.want)
			}
		})
	}
}

// failing is a network in which every question fails.
type failing struct {
	link.Network
	err error
}

func (n failing) Ask(context.Context, string, *linkpb.Question) (*linkpb.Answer, error) {
	return nil, n.err
}

// toldReach keeps the last reach that the sessions were told.
type toldReach struct {
	Sessions
	reach api.Reason
}

func (s *toldReach) SetReach(r api.Reason) { s.reach = r }

// A host without local ports has asked nobody, so it knows nothing about the quorum.
func TestUnsentQuestionsProveNoLackOfQuorum(t *testing.T) {
	pool := crowd{{ServerID: "a", Address: "a", ClusterID: "c"}, {ServerID: "b", Address: "b", ClusterID: "c"}}
	for err, want := range map[error]api.Reason{
		syscall.EADDRNOTAVAIL: api.Reason_REASON_NO_LEADER, syscall.ECONNREFUSED: api.Reason_REASON_NO_QUORUM,
	} {
		told := new(toldReach)
		s := search{Router: New(Config{Gossip: pool, Raft: noRaft{}, Network: failing{err: err}, Sessions: told, Log: slog.New(slog.DiscardHandler)})}
		for range roundsWithoutQuorum {
			s.reportNoLeader(s.ask(t.Context()))
		}
		if told.reach != want {
			t.Errorf("%v: got %v, want %v", err, told.reach, want)
		}
	}
}
