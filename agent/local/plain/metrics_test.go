package plain

import (
	"context"
	"errors"
	"testing"

	"github.com/raftlock/raftlock/internal/telemetry/measure"
)

// A wait whose time is over counts as cancelled only if it was in the lock's queue.
func TestOutcomeOfAWaitThatIsOver(t *testing.T) {
	for waited, want := range map[bool]string{true: measure.Cancelled, false: measure.Failed} {
		over := &WaitOver{Waited: waited, cause: errors.Join(ErrUnknown, context.DeadlineExceeded)}
		if got := outcomeOf(t.Context(), Reply{}, over); got != want {
			t.Errorf("waited is %t: %s, want %s", waited, got, want)
		}
	}
}
