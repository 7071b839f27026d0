package managed

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"
)

// overdueAfter is how long work may go on after it was told before that is logged.
const overdueAfter = 10 * time.Second

// Lock is the part of *raftlock.Lock that work needs.
type Lock interface {
	Name() string
	Context() context.Context
	Lost() <-chan struct{}
	Revoked() <-chan struct{}
	StartUnlock()
	Unlock(context.Context) error
}

// Work is one call of the application's function.
type Work struct {
	group *Group
	lock  Lock
	ctx   context.Context
	tell  context.CancelCauseFunc

	resigned   atomic.Bool
	kept       atomic.Value // see keeper
	startGrace func()       // closes inGrace; safe to repeat
	inGrace    chan struct{}
	graceEnded chan struct{}
	returned   chan struct{}
	watching   sync.WaitGroup
}

// Begin announces work under a lock that was just granted. The work is told when ctx ends, and with the
// cause revoked when the lock is. The caller runs the work with Work.Context, and then calls End.
// Begin fails if the group is closed, and the caller then gives the lock back.
func (g *Group) Begin(ctx context.Context, lock Lock, revoked error) (*Work, error) {
	w := &Work{group: g, lock: lock, inGrace: make(chan struct{}), graceEnded: make(chan struct{}), returned: make(chan struct{})}
	w.ctx, w.tell = ContextOf(context.WithValue(ctx, w, true), lock) // before g.mu, which InGrace takes under the session's mutex
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.closed != nil {
		return nil, g.closed
	}
	w.startGrace = sync.OnceFunc(func() { close(w.inGrace) })
	if g.running == nil {
		g.running = map[*Work]struct{}{}
	}
	g.running[w] = struct{}{}
	w.watching.Go(func() { w.watch(revoked) })
	return w, nil
}

// Context returns the context of the work, which ends when the work is told to stop.
func (w *Work) Context() context.Context { return w.ctx }

// Gave reports whether ctx comes from the context of this work. Such a caller must not wait for the work.
func (w *Work) Gave(ctx context.Context) bool { return ctx.Value(w) != nil }

// Resign tells the work to stop, and has its handle unlocked at the end of the grace. It does not wait.
func (w *Work) Resign(reason error) {
	w.resigned.Store(true)
	w.tell(reason)
	w.startGrace()
}

// Wait follows Resign. It is Group.Wait for this work alone.
func (w *Work) Wait(ctx context.Context) error { return w.wait(unlessEnded(ctx)) }

// unlessEnded ignores the end of a ctx that has ended already, as is common in deferred calls.
func unlessEnded(ctx context.Context) context.Context {
	if ctx.Err() != nil {
		return context.WithoutCancel(ctx)
	}
	return ctx
}

// wait returns nil when the lock or the grace has ended, and ctx's error
// if ctx ends first.
func (w *Work) wait(ctx context.Context) error {
	select {
	case <-w.lock.Context().Done():
	case <-w.graceEnded:
	case <-ctx.Done():
		if w.lock.Context().Err() == nil { // ctx may be the lock's own
			return ctx.Err()
		}
	}
	return nil
}

// keeper returns the handle that holds the lock after the grace. It is nil unless the work has outlasted that.
func (w *Work) keeper() Lock {
	keeper, _ := w.kept.Load().(Lock)
	return keeper
}

// KeepsLock reports whether the work has outlasted its grace, and still has its lock.
func (w *Work) KeepsLock() bool {
	keeper := w.keeper()
	return keeper != nil && keeper.Context().Err() == nil
}

// End says that the work has returned, and starts to release its lock. If the work has outlasted its grace,
// End also waits for that release as Unlock does, because the work's own handle no longer can.
func (w *Work) End(ctx context.Context) {
	close(w.returned)
	w.watching.Wait()
	w.lock.StartUnlock()
	if keeper := w.keeper(); keeper != nil {
		_ = keeper.Unlock(ctx) // after an error the lock is already lost, or the session goes on releasing it
	}
	w.group.mu.Lock()
	defer w.group.mu.Unlock()
	delete(w.group.running, w)
}

// watch handles each event once, until the work has returned.
func (w *Work) watch(revokedCause error) {
	revoked, lost, told, inGrace := w.lock.Revoked(), w.lock.Lost(), w.ctx.Done(), w.inGrace
	var overdue, grace <-chan time.Time
	holder := w.lock
	for {
		select {
		case <-revoked:
			revoked = nil
			w.tell(revokedCause)
			w.warn("an administrator has revoked the lock, so its work has to stop")
		case <-lost:
			lost = nil
			if w.group.LogsLoss {
				w.warn("lock lost", "error", context.Cause(holder.Context()))
			}
		case <-told:
			told, overdue = nil, time.After(overdueAfter)
		case <-overdue:
			w.warn(fmt.Sprintf("the work has not returned %v after it was told to stop", overdueAfter))
		case <-inGrace:
			inGrace, grace = nil, time.After(w.group.Grace)
		case <-grace:
			if keeper := w.endGrace(); keeper != nil {
				holder, lost = keeper, keeper.Context().Done()
			}
		case <-w.returned:
			if !isClosed(revoked) && !isClosed(lost) { // work can return before its reason is logged
				return
			}
		}
	}
}

// endGrace moves the lock of work that still runs to a keeper, which it returns, and ends the work's handle.
// After a close, the session ends the handle, so that the work sees a loss.
func (w *Work) endGrace() (keeper Lock) {
	if keeper = KeeperOf(w.lock); keeper != nil {
		w.kept.Store(keeper)
		w.warn("the work did not return within the grace, and keeps its lock until it returns", "grace", w.group.Grace)
	}
	if w.resigned.Load() {
		w.lock.StartUnlock()
	}
	close(w.graceEnded)
	return keeper
}

func (w *Work) warn(message string, details ...any) {
	w.group.Lines.Warn(w.group.Log(), message, append([]any{"lock", w.lock.Name()}, details...)...)
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}
