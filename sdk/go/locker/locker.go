// Package locker puts RaftLock behind interfaces that have no handle: Locker is a sync.Locker, and
// Named has Lock(ctx, name) and Unlock(ctx, name).
//
//	var mu sync.Locker = locker.ForClient(client, "nightly-report", nil)
//	mu.Lock()
//	defer mu.Unlock()
//
// Prefer raftlock.Client.Do where you can: it takes a context and returns errors.
//
// # What a Locker does when something fails
//
// By default a failure ends the process, because a sync.Locker cannot return errors, and the code
// between Lock and Unlock does not check that it still holds the lock:
//
//   - If the lock can never be acquired, Lock panics. That happens if the client is closed, the session
//     given to New has ended, the name is not allowed, or this user may not take the lock. If somebody
//     else holds the lock, if there is no agent or leader, or if a limit is reached, Lock goes on waiting, without end.
//     After 5 s without an agent or leader, it logs a warning.
//   - If the lock is lost before Unlock, the Locker panics, usually on a goroutine of its own.
//     Nothing can recover from a panic there, so the process ends.
//
// If you give it a function, the Locker calls it when the lock is lost, instead of panicking. The
// code between Lock and Unlock then goes on without the lock, unless your function stops it.
//
// # What it does not promise
//
// A process that was paused learns of the loss when it runs again, and may write something
// before it ends. Only the fencing token can stop such writes: see Token, and package guard.
package locker

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"time"

	raftlock "github.com/raftlock/raftlock/sdk/go"
	"github.com/raftlock/raftlock/sdk/go/internal/failure"
	"github.com/raftlock/raftlock/sdk/go/internal/managed"
)

// retryAfter is the delay before a failed request is retried.
const retryAfter = 100 * time.Millisecond

// Locker is a sync.Locker. Goroutines may share one: they also wait for each other, in no
// particular order.
type Locker struct {
	take  func(context.Context, string, ...raftlock.LockOption) (*raftlock.Lock, error)
	owner any // the client or the session
	name  string
	lost  func(error)

	// here is a local mutex, held from Lock to Unlock. It keeps this process's goroutines mutually
	// exclusive even if the distributed lock is lost.
	here sync.Mutex

	mu   sync.Mutex // guards hold
	hold *hold      // nil if not locked
}

// hold is the Locker's state between Lock and Unlock.
type hold struct {
	lock *raftlock.Lock
	// unwatch cancels the callback for a lost lock. It returns false if the callback has already
	// started.
	unwatch func() bool
}

// ForClient returns a Locker for the lock with this name. It uses Client.Lock, so it outlasts outages.
// If the lock is lost between Lock and Unlock, lost is called once, on a goroutine of its own or by
// Unlock. If lost is nil, the process ends.
func ForClient(client *raftlock.Client, name string, lost func(error)) *Locker {
	name = strings.Clone(name)
	return &Locker{take: client.Lock, owner: client, name: name, lost: orPanic(name, lost)}
}

// New is like ForClient, but uses a session. Once that session has ended, Lock panics.
func New(session *raftlock.Session, name string, lost func(error)) *Locker {
	name = strings.Clone(name)
	return &Locker{take: session.Lock, owner: session, name: name, lost: orPanic(name, lost)}
}

func orPanic(name string, lost func(error)) func(error) {
	if lost != nil {
		return lost
	}
	return func(err error) {
		panic(fmt.Sprintf("locker: lock %q was lost while the code it protects was running: %v", name, err))
	}
}

// String returns the text `lock "name"`.
func (l *Locker) String() string { return fmt.Sprintf("lock %q", l.name) }

// Lock waits until this Locker holds the lock. It panics if that can never happen.
func (l *Locker) Lock() {
	l.here.Lock()
	lock, err := l.obtain()
	if err != nil {
		l.here.Unlock()
		panic(fmt.Sprintf("locker: %v", err))
	}
	h := &hold{lock: lock}
	h.unwatch = context.AfterFunc(lock.Context(), func() { l.lost(context.Cause(lock.Context())) })
	l.mu.Lock()
	defer l.mu.Unlock()
	l.hold = h
}

// obtain takes the lock. It retries temporary errors, and returns only permanent ones.
func (l *Locker) obtain() (*raftlock.Lock, error) {
	defer managed.GroupOf(l.owner).WatchWait(l.name)()
	for {
		lock, err := l.take(context.Background(), l.name)
		if err == nil || failure.Permanent(err) {
			return lock, err
		}
		time.Sleep(retryAfter)
	}
}

// Unlock releases the lock. If the agent is gone, it returns when the lease has ended. It panics
// if the Locker is not locked.
func (l *Locker) Unlock() {
	l.mu.Lock()
	h := l.hold
	l.hold = nil
	l.mu.Unlock()
	if h == nil {
		panic(fmt.Sprintf("locker: unlock of %q, which is not locked", l.name))
	}
	defer l.here.Unlock()
	if h.unwatch() {
		// The lock may have expired before the callback could run. Valid checks the clock.
		if !h.lock.Valid() {
			l.lost(h.lock.Unlock(context.Background()))
		}
	}
	// After an error the lock is already lost, or expires with its lease.
	_ = h.lock.Unlock(context.Background())
}

// Token returns the fencing token of the lock. Call it between Lock and Unlock, and send the
// token with every write. Errors: raftlock.ErrLost, and raftlock.ErrReleased if the Locker is
// not locked.
func (l *Locker) Token() (uint64, error) {
	l.mu.Lock()
	h := l.hold
	l.mu.Unlock()
	if h == nil {
		return 0, raftlock.ErrReleased
	}
	return h.lock.Token()
}
