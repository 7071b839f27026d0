package cli

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/raftlock/raftlock/internal/sleep"
	raftlock "github.com/raftlock/raftlock/sdk/go"
)

const (
	// topTimeout limits each request to the agent.
	topTimeout = 2 * time.Second
	// pollInterval is the interval at which the agent is polled.
	pollInterval = time.Second
	// drawInterval is the interval at which the screen is redrawn.
	drawInterval = 200 * time.Millisecond
	// locksRead is the page size of each of the two list requests (contested locks, all locks).
	locksRead = 100
	// changesKept is how many changes are remembered.
	changesKept = 100
)

// overview is the state that raftlock top displays.
type overview struct {
	prefix string // only locks with this name prefix are shown

	mu        sync.Mutex // guards the other fields, and is never held during a request
	status    raftlock.Status
	statusAt  time.Time // time of the agent's last response; zero before the first
	statusErr error     // the error of the last status request
	locks     []raftlock.LockInfo
	more      bool // the list of locks is truncated
	locksAt   time.Time
	locksErr  error // the error of the last list request

	changes    []timedChange // the newest last
	changesErr error
}

type timedChange struct {
	at time.Time
	raftlock.Change
}

// ask polls the agent until ctx ends.
func (o *overview) ask(ctx context.Context, c *raftlock.Client) {
	for ctx.Err() == nil {
		for _, question := range []func(context.Context, *raftlock.Client) error{o.askStatus, o.askLocks} {
			asking, cancel := context.WithTimeout(ctx, topTimeout)
			_ = question(asking, c) // the frame shows the error
			cancel()
		}
		sleep.For(ctx, pollInterval)
	}
}

func (o *overview) askStatus(ctx context.Context, c *raftlock.Client) error {
	s, err := c.Status(ctx)
	o.mu.Lock()
	defer o.mu.Unlock()
	o.statusErr = err
	if err == nil {
		o.status, o.statusAt = s, time.Now()
	}
	return err
}

// askLocks reads one page of contested locks and one page of all locks, and merges them, most
// waiters first.
func (o *overview) askLocks(ctx context.Context, c *raftlock.Client) error {
	f := raftlock.Filter{Prefix: o.prefix, Limit: locksRead}
	all, err := c.List(ctx, f, raftlock.WithPeople())
	var contested raftlock.Page
	if err == nil {
		f.Contested = true
		contested, err = c.List(ctx, f, raftlock.WithPeople())
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	o.locksErr = err
	if err != nil {
		return err
	}
	locks := contested.Locks
	slices.SortStableFunc(locks, func(a, b raftlock.LockInfo) int { return cmp.Compare(b.Waiters, a.Waiters) })
	for _, l := range all.Locks {
		if !slices.ContainsFunc(contested.Locks, func(c raftlock.LockInfo) bool { return c.Name == l.Name }) {
			locks = append(locks, l)
		}
	}
	o.locks, o.more, o.locksAt = locks, all.Next != "" || contested.Next != "", time.Now()
	return nil
}

// follow records changes until ctx ends. It skips the initial state with which each watch begins.
func (o *overview) follow(ctx context.Context, c *raftlock.Client) {
	isNew := false
	for change, err := range c.Watch(ctx, raftlock.WatchFilter{Prefix: o.prefix}) {
		o.mu.Lock()
		o.changesErr = err
		if err == nil && (isNew || change.What == raftlock.Missed) && change.What != raftlock.Current {
			o.changes = append(o.changes, timedChange{time.Now(), change})
			o.changes = o.changes[max(0, len(o.changes)-changesKept):]
		}
		o.mu.Unlock()
		isNew = change.What == raftlock.Current || isNew && change.What != raftlock.Missed
	}
}

// heldFor says for how long a lock is held, or "-" if that is not known.
func (o *overview) heldFor(l raftlock.LockInfo, now time.Time) string {
	if len(l.HeldBy) == 0 || l.HeldBy[0].HeldFor == 0 {
		return "-"
	}
	d := l.HeldBy[0].HeldFor + now.Sub(o.locksAt)
	if d >= time.Hour { // 26h3m and not 26h3m12s
		return strings.TrimSuffix(d.Truncate(time.Minute).String(), "0s")
	}
	return d.Truncate(time.Second).String()
}
