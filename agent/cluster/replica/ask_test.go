package replica

import (
	"context"
	"errors"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/raftlock/raftlock/agent/link"
	"github.com/raftlock/raftlock/agent/link/linkpb"
)

// at is a network in which the same agent answers at every address.
type at struct {
	link.Network
	cluster, server string
}

func (n at) Ask(context.Context, string, *linkpb.Question) (*linkpb.Answer, error) {
	return &linkpb.Answer{ClusterId: n.cluster, ServerId: n.server, Agent: "other",
		Answer: &linkpb.Answer_Term{Term: &linkpb.TermAnswer{Term: 7, Member: true}}}, nil
}

// pool is a gossip that knows the address of one server.
type pool struct{ server, address string }

func (p pool) Address(server string) (string, bool) { return p.address, server == p.server }

// moved is a network in which each address in servers has its own server. At all
// other addresses nobody answers.
type moved struct {
	link.Network
	servers map[string]string
}

func (n moved) Ask(ctx context.Context, address string, q *linkpb.Question) (*linkpb.Answer, error) {
	server, ok := n.servers[address]
	if !ok {
		return nil, errors.New("refused")
	}
	return at{cluster: "c", server: server}.Ask(ctx, address, q)
}

// The address that gossip has may be wrong. So the agent asks there, and also at the
// address that Raft has.
func TestTermOfAServerThatMoved(t *testing.T) {
	for _, tt := range []struct {
		name    string
		servers map[string]string
		counts  bool
	}{
		{"it is where gossip says", map[string]string{"new": "s"}, true},
		{"and another one where it was", map[string]string{"new": "s", "old": "other"}, true},
		{"it is where it was", map[string]string{"old": "s"}, true},
		{"and another one where gossip says", map[string]string{"new": "other", "old": "s"}, true},
		{"others at both", map[string]string{"new": "other", "old": "other"}, false},
		{"nobody at either", nil, false},
	} {
		t.Run(tt.name, func(t *testing.T) {
			s := New(Config{Network: moved{servers: tt.servers}, Gossip: pool{server: "s", address: "new"}})
			s.clusterID = "c"
			if term, err := s.AskTerm(t.Context(), "s", "old"); (err == nil) != tt.counts {
				t.Errorf("term %d, %v", term, err)
			}
		})
	}
}

// Addresses are reused. So an answer counts only if it comes from the server that was
// asked.
func TestTermOfAnotherServerCountsNot(t *testing.T) {
	for _, tt := range []struct {
		name, cluster, server string
		counts                bool
	}{
		{"the server that was asked", "c", "s", true},
		{"another server", "c", "other", false},
		{"another cluster", "other", "s", false},
	} {
		t.Run(tt.name, func(t *testing.T) {
			s := New(Config{Network: at{cluster: tt.cluster, server: tt.server}, Gossip: pool{}})
			s.clusterID = "c"
			if term, err := s.AskTerm(t.Context(), "s", "address"); (err == nil) != tt.counts {
				t.Errorf("term %d, %v", term, err)
			}
		})
	}
}

// lost is the network after the link to a leader has broken. At the leader's address, each question
// gets the next answer. Nil: none comes.
type lost struct {
	link.Network
	answers []*linkpb.Answer
}

// Connect is refused if there is nothing more at the address.
func (n *lost) Connect(context.Context, string) error {
	if len(n.answers) == 0 {
		return syscall.ECONNREFUSED
	}
	return nil
}

func (n *lost) Ask(context.Context, string, *linkpb.Question) (*linkpb.Answer, error) {
	a := n.answers[0]
	n.answers = n.answers[1:]
	if a == nil {
		return nil, errors.New("not ready yet")
	}
	return a, nil
}

// A leader was lost in term 7. Its process has ended if nobody listens at its address any more, or
// if a new process answers there. Another server at the address proves nothing.
func TestLostLeaderHasEnded(t *testing.T) {
	answer := func(server string, a *linkpb.TermAnswer) *linkpb.Answer {
		return &linkpb.Answer{ServerId: server, Answer: &linkpb.Answer_Term{Term: a}}
	}
	tests := map[string]struct {
		answers []*linkpb.Answer
		ended   bool
	}{
		"nobody listens":         {nil, true},
		"it takes a moment":      {[]*linkpb.Answer{nil, nil}, true},
		"it still leads":         {[]*linkpb.Answer{answer("l", &linkpb.TermAnswer{Member: true, Term: 7, LeaderId: "l"})}, false},
		"a new process":          {[]*linkpb.Answer{nil, answer("l", &linkpb.TermAnswer{Member: true, Term: 7})}, true},
		"a new process, no Raft": {[]*linkpb.Answer{answer("l", &linkpb.TermAnswer{})}, true},
		"another election began": {[]*linkpb.Answer{answer("l", &linkpb.TermAnswer{Member: true, Term: 8})}, false},
		"another server":         {[]*linkpb.Answer{answer("x", &linkpb.TermAnswer{Member: true, Term: 7})}, false},
	}
	synctest.Test(t, func(t *testing.T) {
		for name, test := range tests {
			s := New(Config{Network: &lost{answers: test.answers}})
			if ended := s.hasEnded(t.Context(), "l", "there", 7); ended != test.ended {
				t.Errorf("%s: %v", name, ended)
			}
		}
	})
}
