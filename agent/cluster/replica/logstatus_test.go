package replica

import (
	"context"
	"testing"

	"github.com/raftlock/raftlock/consensus"
	"github.com/raftlock/raftlock/link"
	"github.com/raftlock/raftlock/link/linkpb"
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
		linkpb.Memory_MEMORY_WHOLE:      consensus.LogVerified, // also of programs that say nothing
		linkpb.Memory_MEMORY_DOUBTED:    consensus.LogSuspect,
		linkpb.Memory_MEMORY_BEST_KNOWN: consensus.LogBestKnown,
		99:                              consensus.LogSuspect, // of a later program
	} {
		s := New(Config{Network: answersLogStatus{status: said}, Gossip: pool{}})
		s.clusterID = "c"
		v, err := s.AskVoter(t.Context(), "s", "address", &consensus.Candidate{})
		if err != nil || v.Log != want {
			t.Errorf("%v is taken for %v, %v", said, v.Log, err)
		}
	}
}
