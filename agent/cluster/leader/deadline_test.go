package leader

import (
	"testing"
	"time"

	"github.com/raftlock/raftlock/fsm"
	"github.com/raftlock/raftlock/lease"
)

// A renewal that overtakes a queued expiry leaves the old deadline in the table, where it ends nothing.
func TestNoDeadlineUntilAnExpiryIsWithdrawn(t *testing.T) {
	const ttl, now = time.Second, time.Minute
	id := fsm.ID{1}
	l := &Leader{leases: lease.New(), clock: func() time.Duration { return now }}
	l.leases.Open(id, 0, 0, ttl, 0)
	l.leases.BeginEnd(id)
	if got, known := l.Deadline(id); !known || got != lease.Deadline(0, ttl) {
		t.Errorf("while the expiry is queued: got %v, %v; want the deadline that has passed", got, known)
	}
	l.leases.Renew(id, ttl, now)
	if got, known := l.Deadline(id); known {
		t.Errorf("after the renewal: got %v, want no deadline", got)
	}
	l.withdrawEnd(id, false)
	if got, known := l.Deadline(id); !known || got != lease.Deadline(now, ttl) {
		t.Errorf("after the withdrawal: got %v, %v; want a whole TTL", got, known)
	}
}
