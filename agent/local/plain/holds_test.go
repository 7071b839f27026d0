package plain

import (
	"testing"
	"time"

	"github.com/raftlock/raftlock/fsm"
)

// Plain holds count until their holder deadline. After that, they are forgotten.
func TestPlainHoldsAreBounded(t *testing.T) {
	var p holdTable
	for n := range 10 * sweepMin {
		now := time.Duration(n) * time.Second
		p.put(fsm.ID{byte(n), byte(n >> 8)}, hold{token: uint64(n), deadline: now + 10*time.Second}, now)
		if len(p.held) > sweepMin {
			t.Fatalf("%d are kept", len(p.held))
		}
	}
	if n := p.count(10 * sweepMin * time.Second); n != 9 {
		t.Errorf("%d live, want those of the last ten seconds", n)
	}
}
