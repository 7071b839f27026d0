package runner

import (
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	raftlock "github.com/raftlock/raftlock/sdk/go"
)

// permitsMax is the cluster's limit on the permits of a semaphore.
const permitsMax = 4096

// permitVariable names the variable in which the command finds the number of its permit.
const permitVariable = "RAFTLOCK_PERMIT"

// Terms say how a lock is held. The zero value is an ordinary exclusive lock.
type Terms struct {
	// Shared lets other shared holders have the lock at the same time.
	Shared bool
	// Permits is the maximum number of holders of a semaphore; 0 for other locks.
	Permits int
	// AtLeast is how long the lock stays taken, even if the command exits earlier. AtMost is how long the
	// command may run; 0 means no limit.
	AtLeast, AtMost time.Duration
}

// Validate returns all errors of the terms at once.
func (t Terms) Validate() error {
	var wrong []error
	if t.Shared && t.Permits != 0 {
		wrong = append(wrong, errors.New("--permits cannot be combined with --shared"))
	}
	if t.Permits < 0 || t.Permits > permitsMax {
		wrong = append(wrong, fmt.Errorf("--permits must be between 1 and %d, got %d", permitsMax, t.Permits))
	}
	if t.Shared && t.AtLeast != 0 {
		wrong = append(wrong, errors.New("--hold-at-least cannot be combined with --shared"))
	}
	if t.AtLeast < 0 || t.AtLeast > raftlock.HoldAtLeastMax {
		wrong = append(wrong, fmt.Errorf("--hold-at-least must be between 0 and %v, got %v", raftlock.HoldAtLeastMax, t.AtLeast))
	}
	if t.AtLeast > 0 && t.AtLeast < time.Millisecond {
		wrong = append(wrong, fmt.Errorf("--hold-at-least must be 0 or at least 1ms, got %v", t.AtLeast))
	}
	if t.AtMost < 0 {
		wrong = append(wrong, fmt.Errorf("--hold-at-most must not be negative, got %v", t.AtMost))
	}
	return errors.Join(wrong...)
}

func (t Terms) options() (options []raftlock.LockOption) {
	if t.Permits > 0 {
		options = append(options, raftlock.WithPermits(t.Permits))
	}
	if t.AtLeast > 0 {
		options = append(options, raftlock.WithHoldAtLeast(t.AtLeast))
	}
	return options
}

// end returns when a command that starts now has to stop.
func (t Terms) end(now time.Duration) time.Duration {
	if t.AtMost == 0 {
		return math.MaxInt64
	}
	return now + t.AtMost
}

// taker is a method of a session that takes a lock.
type taker func(context.Context, string, ...raftlock.LockOption) (*raftlock.Lock, error)

// take returns the method that takes the lock.
func (c *Config) take(s *raftlock.Session) taker {
	switch {
	case c.Terms.Shared && c.Try:
		return s.TryRLock
	case c.Terms.Shared:
		return s.RLock
	case c.Try:
		return s.TryLock
	}
	return s.Lock
}
