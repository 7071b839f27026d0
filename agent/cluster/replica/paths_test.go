package replica

import (
	"context"
	"testing"

	"github.com/raftlock/raftlock/consensus"
	"github.com/raftlock/raftlock/link"
	"github.com/raftlock/raftlock/link/linkpb"
)

// inTerms is a network in which each address answers as the server of that name, in its own term.
type inTerms struct {
	link.Network
	terms map[string]uint64
}

func (n inTerms) Ask(_ context.Context, at string, _ *linkpb.Question) (*linkpb.Answer, error) {
	return &linkpb.Answer{ServerId: at, Answer: &linkpb.Answer_Term{Term: &linkpb.TermAnswer{
		Member: true, Term: n.terms[at], Unreachable: []string{"leader"},
	}}}, nil
}

type noGossip struct{}

func (noGossip) Address(string) (string, bool) { return "", false }

// A voter is in a later term, which this leader does not know yet. Its answer is no reason for a transfer,
// because that would depose the new leader.
func TestAnswersOfALaterTermDoNotCount(t *testing.T) {
	s := New(Config{Network: inTerms{terms: map[string]uint64{"a": 7, "b": 8}}, Gossip: noGossip{}, Consensus: consensus.DefaultConfig()})
	answers := s.askToConnect(t.Context(), 7, []consensus.Server{{ID: "a", Address: "a"}, {ID: "b", Address: "b"}})
	if len(answers) != 1 || answers["a"] == nil {
		t.Errorf("counted %v", answers)
	}
}
