package sim

import (
	"testing"
	"time"
)

func TestFaultIsProlongedOnlyUpToTheLimit(t *testing.T) {
	const ended, limit = time.Minute, 12 * time.Second
	for lasted, normalAfter := range map[time.Duration]time.Duration{
		0:               calmGrace,
		5 * time.Second: 5*time.Second + calmGrace,
		limit:           limit,
	} {
		c := calm{judged: true, since: ended}
		c.prolong(ended+lasted, limit)
		if got := c.settled(ended + normalAfter + time.Second); got != time.Second {
			t.Errorf("prolonged by %v: settled for %v, want 1s", lasted, got)
		}
	}
}
