package runner

import (
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	raftlock "github.com/raftlock/raftlock/sdk/go"
)

// permitsMax is a limit of the cluster.
const permitsMax = 4096

// permitVariable names the variable in which the command finds the number of its permit.
const permitVariable = "RAFTLOCK_PERMIT"

// Terms say how a lock is held. The zero value is an ordinary exclusive lock.
type Terms struct {
	// Shared: others can hold the lock at the same time, if they want it shared too.
	Shared bool
	// Permits is how many can hold the lock at once; 0: it has no permits.
	Permits int
	// AtLeast is for how long the lock stays taken, even if the command is done before. AtMost
	// is how long the command may run; 0 means any time.
	AtLeast, AtMost time.Duration
}

// Validate returns all errors of the terms at once.
func (t Terms) Validate() error {
	var wrong []error
	if t.Shared && t.Permits != 0 {
		wrong = append(wrong, errors.New("--shared and --permits exclude each other; leave one out"))
	}
	if t.Permits < 0 || t.Permits > permitsMax {
		wrong = append(wrong, fmt.Errorf("--permits %d is not between 1 and %d; give how many may hold the lock at once", t.Permits, permitsMax))
	}
	if t.Shared && t.AtLeast != 0 {
		wrong = append(wrong, errors.New("a shared lock has no minimum time; leave out --hold-at-least"))
	}
	if t.AtLeast < 0 || t.AtLeast > raftlock.TTLMax {
		wrong = append(wrong, fmt.Errorf("--hold-at-least %v is not between 0 and %v; give how long the lock stays taken", t.AtLeast, raftlock.TTLMax))
	}
	if t.AtMost < 0 {
		wrong = append(wrong, fmt.Errorf("--hold-at-most %v is negative; give how long the command may run", t.AtMost))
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
