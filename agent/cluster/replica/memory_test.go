package replica

import (
	"context"
	"testing"

	"github.com/raftlock/raftlock/consensus"
	"github.com/raftlock/raftlock/link"
	"github.com/raftlock/raftlock/link/linkpb"
)

// recollection is a network where a voter answers how far it relies on its memory.
type recollection struct {
	link.Network
	memory linkpb.Memory
}

func (n recollection) Ask(context.Context, string, *linkpb.Question) (*linkpb.Answer, error) {
	return &linkpb.Answer{ClusterId: "c", ServerId: "s", Answer: &linkpb.Answer_Term{Term: &linkpb.TermAnswer{Member: true, Memory: n.memory}}}, nil
}

// A vote counts only where this program knows what the voter says of its memory.
func TestMemoryOfAVoter(t *testing.T) {
	for said, want := range map[linkpb.Memory]consensus.Memory{
		linkpb.Memory_MEMORY_WHOLE:      consensus.MemoryWhole, // also of programs that say nothing
		linkpb.Memory_MEMORY_DOUBTED:    consensus.MemoryDoubted,
		linkpb.Memory_MEMORY_BEST_KNOWN: consensus.MemoryBestKnown,
		99:                              consensus.MemoryDoubted, // of a later program
	} {
		s := New(Config{Network: recollection{memory: said}, Gossip: pool{}})
		s.clusterID = "c"
		v, err := s.AskVoter(t.Context(), "s", "address", &consensus.LogEnd{})
		if err != nil || v.Memory != want {
			t.Errorf("%v is taken for %v, %v", said, v.Memory, err)
		}
	}
}
