package fsm

import (
	"testing"

	"github.com/raftlock/raftlock/fsm/command"
)

// Otherwise each election would lengthen a long minimum time by most of it.
func TestTicksProveTheLongestMinimumTime(t *testing.T) {
	h := header{ticks: command.MinimumNanosMax/command.TickNanos + ticksUncounted}
	if age := h.ageNanos(0); age != command.MinimumNanosMax {
		t.Errorf("%d ticks prove %d ns, want %d", h.ticks, age, uint64(command.MinimumNanosMax))
	}
}
