package replica

import (
	"context"
	"testing"

	"github.com/raftlock/raftlock/agent/link"
	"github.com/raftlock/raftlock/agent/link/linkpb"
	"github.com/raftlock/raftlock/consensus"
)

// answersLogStatus is a network where a voter answers whether its log is verified.
type answersLogStatus struct {
	link.Network
	status linkpb.Memory
}

func (n answersLogStatus) Ask(context.Context, string, *linkpb.Question) (*linkpb.Answer, error) {
	return &linkpb.Answer{ClusterId: "c", ServerId: "s", Answer: &linkpb.Answer_Term{Term: &linkpb.TermAnswer{Member: true, Memory: n.status}}}, nil
}

// A vote counts only where this program knows what the voter says of its log.
func TestLogStatusOfAVoter(t *testing.T) {
	for said, want := range map[linkpb.Memory]consensus.LogStatus{
		linkpb.Memory_MEMORY_WHOLE:      consensus.LogVerified,
		linkpb.Memory_MEMORY_DOUBTED:    consensus.LogSuspect,
		linkpb.Memory_MEMORY_BEST_KNOWN: consensus.LogBestKnown,
		99:                              consensus.LogUnknown, // of a later program
	} {
		s := New(Config{Network: answersLogStatus{status: said}, Gossip: pool{}})
		s.clusterID = "c"
		v, err := s.AskVoter(t.Context(), "s", "address", &consensus.Candidate{})
		if err != nil || v.Log != want {
			t.Errorf("%v is taken for %v, %v", said, v.Log, err)
		}
		v, err = s.AskVoter(t.Context(), "s", "address", nil)
		if err != nil || v.Log != consensus.LogUnknown {
			t.Errorf("without a candidate, %v is taken for %v, %v", said, v.Log, err)
		}
	}
}

// On the wire, zero means that the vote counts.
func TestUnknownLogIsSentAsDoubted(t *testing.T) {
	for status, want := range map[consensus.LogStatus]linkpb.Memory{
		consensus.LogVerified:  linkpb.Memory_MEMORY_WHOLE,
		consensus.LogBestKnown: linkpb.Memory_MEMORY_BEST_KNOWN,
		consensus.LogSuspect:   linkpb.Memory_MEMORY_DOUBTED,
		consensus.LogUnknown:   linkpb.Memory_MEMORY_DOUBTED,
		99:                     linkpb.Memory_MEMORY_DOUBTED, // one that is added later
	} {
		if got := memoryOf(status); got != want {
			t.Errorf("status %d is sent as %v, want %v", status, got, want)
		}
	}
	a := New(Config{}).AnswerTerm(t.Context(), &linkpb.Term{Election: true, Candidate: &linkpb.LogEnd{}})
	if a.Memory != linkpb.Memory_MEMORY_DOUBTED {
		t.Errorf("a server that has stopped sends %v", a.Memory)
	}
}
