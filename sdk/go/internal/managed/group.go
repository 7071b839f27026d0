// Package managed keeps the contract of docs/work.md for the functions that the SDK calls under a lock.
// Its rules:
//
//  1. Work is told to stop as soon as there is a reason (Work.watch).
//  2. A resignation or a close leaves the lock held until the work has returned. The grace limits
//     only how long their callers wait, and how long the work's handle is valid (Work.endGrace).
//  3. No work begins once its client or session is closing (Group.Begin).
//
// Each Work has one goroutine, from Begin to End, and each WatchWait has one until it is stopped.
package managed

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/raftlock/raftlock/sdk/go/internal/logqueue"
)

const (
	// troubleAfter is how long a wait goes without an agent or a quorum before that is logged.
	troubleAfter = 5 * time.Second
	troublePoll  = 500 * time.Millisecond
)

// GroupOf returns the group of a *raftlock.Client or a *raftlock.Session. Package raftlock sets it,
// which keeps groups out of its API.
var GroupOf func(clientOrSession any) *Group

// KeeperOf returns another handle, which holds the lock of l after l is unlocked or its session is closed.
// It returns nil if l is not held. Package raftlock sets it too.
var KeeperOf func(l Lock) Lock

// ContextOf returns a child of ctx that also ends with l. Package raftlock sets it too.
var ContextOf func(ctx context.Context, l Lock) (context.Context, context.CancelCauseFunc)

// CloseNow closes a *raftlock.Client for a test, without waiting for work or handles. Package raftlock sets it too.
var CloseNow func(client any) error

// Group is the work that runs in one session, or in all of a client's own sessions. The zero Group has no
// work and no grace.
type Group struct {
	Grace time.Duration
	Log   func() *slog.Logger
	// Lines takes the warnings, so that no lock waits for the logger.
	Lines *logqueue.Queue
	// LogsLoss is set if the session itself logs nothing.
	LogsLoss bool
	// Trouble returns why no lock can be granted now, or nil if an agent and a quorum are there.
	Trouble func() error

	mu        sync.Mutex // guards the rest
	running   map[*Work]struct{}
	closed    error
	graceEnds time.Time // set by the first Close
}

// Close tells all work to stop, for this reason, and starts its grace. It does not wait.
func (g *Group) Close(reason error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.closed == nil {
		g.graceEnds = time.Now().Add(g.Grace)
	}
	g.closed = reason
	for w := range g.running {
		w.tell(reason)
		w.startGrace()
	}
}

// Closed returns the reason that was given to Close, or nil.
func (g *Group) Closed() error {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.closed
}

// Wait follows Close. It returns nil when the lock or the grace of each work has ended, and ctx's error
// if ctx ends during the wait.
func (g *Group) Wait(ctx context.Context) error {
	ctx = unlessEnded(ctx)
	for _, w := range g.all() {
		if err := w.wait(ctx); err != nil {
			return err
		}
	}
	return nil
}

// InGrace reports whether the group is closed, and its grace has not ended.
func (g *Group) InGrace() bool { return g.graceLeft() > 0 }

func (g *Group) graceLeft() time.Duration {
	g.mu.Lock()
	defer g.mu.Unlock()
	return time.Until(g.graceEnds)
}

// WaitForUnlocks follows Wait. unlocked has a channel and a name for each lock that the application holds itself.
// It returns nil when all are closed or the grace has ended, and ctx's error if ctx ends during the wait.
func (g *Group) WaitForUnlocks(ctx context.Context, unlocked map[<-chan struct{}]string) error {
	ctx = unlessEnded(ctx)
	graceEnded := time.After(g.graceLeft())
	for done, name := range unlocked {
		select {
		case <-done:
		case <-graceEnded:
			g.Lines.Warn(g.Log(), "a lock was not released within the grace of Close", "lock", name, "grace", g.Grace)
			return nil
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

// KeepsLocks reports whether any work has outlasted its grace, and still has its lock.
func (g *Group) KeepsLocks() bool { return slices.ContainsFunc(g.all(), (*Work).KeepsLock) }

// WaitForKeptLocks follows Wait. It returns when the locks of all work are lost, or released in the cluster.
func (g *Group) WaitForKeptLocks() {
	for _, w := range g.all() {
		if keeper := w.keeper(); keeper != nil {
			<-keeper.Context().Done()
			_ = keeper.Unlock(context.Background()) // only waits. After an error, the session's end frees the lock
		}
	}
}

// Gave reports whether ctx comes from the context of work that runs in this group.
func (g *Group) Gave(ctx context.Context) bool {
	return slices.ContainsFunc(g.all(), func(w *Work) bool { return w.Gave(ctx) })
}

func (g *Group) all() []*Work {
	g.mu.Lock()
	defer g.mu.Unlock()
	return slices.Collect(maps.Keys(g.running))
}

// WatchWait logs each outage that keeps a wait for this lock from succeeding, until stop is called.
func (g *Group) WatchWait(name string) (stop func()) {
	stopped := make(chan struct{})
	var watching sync.WaitGroup
	watching.Go(func() {
		poll := time.NewTicker(troublePoll)
		defer poll.Stop()
		for lasted := time.Duration(0); ; {
			select {
			case <-stopped:
				return
			case <-poll.C:
			}
			trouble := g.Trouble()
			if trouble == nil {
				lasted = 0
				continue
			}
			if lasted == troubleAfter {
				g.Lines.Warn(g.Log(), "still waiting for a lock", "lock", name, "error", trouble)
			}
			lasted += troublePoll
		}
	})
	return func() {
		close(stopped)
		watching.Wait()
	}
}
