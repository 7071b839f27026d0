package raftlock

import (
	"cmp"
	"sync"
	"time"

	raftlockv1 "github.com/raftlock/raftlock/api/raftlock/v1"
)

// LockOption sets a detail of a request for a lock. If its value is not allowed, the call that is
// given the option fails with ErrInvalid, and sends nothing.
type LockOption func(*raftlockv1.Acquire)

// WithPriority sets the priority in the queue: a request goes ahead of all waiting requests of
// lower priority. The default is 0.
func WithPriority(p int32) LockOption { return func(a *raftlockv1.Acquire) { a.Priority = p } }

// WithMetadata attaches up to 4 KiB of information about the holder, which reads of the lock
// return.
func WithMetadata(m map[string]string) LockOption {
	m = cloneMetadata(m)
	return func(a *raftlockv1.Acquire) { a.Metadata = m }
}

// WithPermits lets n callers hold the lock at the same time; n is 1 to 4096. Each holder gets a
// permit: a number from 0 to n-1 that no other holder has (Lock.Permit). So a lock can also
// hand out n devices or ports.
//
// Fencing tokens increase from holder to holder of the same permit. Check them for each permit
// separately, and do not compare the tokens of different permits.
//
// All callers should give the same n. Shared locks have no permits: RLock with this option
// fails with ErrInvalid. If the cluster does not know permits yet, Lock fails with
// ErrUnsupported, as RLock does.
func WithPermits(n int) LockOption {
	if err := checkPermits("WithPermits: the number", n); err != nil {
		return invalidOption(err)
	}
	return func(a *raftlockv1.Acquire) {
		t := termsOf(a)
		if t.Permits = uint32(n); t.Mode == raftlockv1.Mode_MODE_EXCLUSIVE {
			t.Mode = raftlockv1.Mode_MODE_PERMIT
		}
	}
}

// WithHoldAtLeast keeps the lock taken for at least d after the grant, even if its holder
// unlocks it or dies before that. d is 0, or a millisecond to HoldAtLeastMax.
//
// Suppose that cron starts the same job on fifty hosts in the same minute, and the job takes a
// second. With TryLock and a minimum time of five minutes, one host runs the job, and the others
// get ErrBusy, although the first host has finished long ago.
//
// A try that waits out an outage could come after those five minutes, and run the job again. So TryLock and
// TryDo give up after half of d, but not before 5 s, with context.DeadlineExceeded. A later deadline does not extend that.
//
// A shared lock has no minimum time: RLock with this option fails with ErrInvalid. If the cluster
// does not know minimum times yet, Lock fails with ErrUnsupported, as RLock does.
func WithHoldAtLeast(d time.Duration) LockOption {
	if err := checkMinimumTime("WithHoldAtLeast: the duration", d); err != nil {
		return invalidOption(err)
	}
	return func(a *raftlockv1.Acquire) {
		if d != 0 || a.Terms != nil { // 0 needs no Terms
			termsOf(a).LeastNanos = uint64(d)
		}
	}
}

// WithHoldAtMost limits how long the lock can be held. When d has passed since the grant, the lock
// is lost, as after any other loss: Lost is closed, Context ends, and all calls fail with ErrLost.
// The SDK then releases the lock, and the next caller can have it milliseconds later.
//
// Suppose that a job takes a minute, but hangs once a year. With a maximum of an
// hour, another host can run it after that hour, and not only when somebody notices. Work of unknown
// length calls Lock.Extend after each step.
//
// The SDK cannot stop your code. So let the work end with Lock.Context, and send the token with
// every write. d is at least a millisecond. It does not include the time that Lock waits.
func WithHoldAtMost(d time.Duration) LockOption {
	if err := checkMaximumTime("WithHoldAtMost: the duration", d); err != nil {
		return invalidOption(err)
	}
	return func(a *raftlockv1.Acquire) { requestOf(a).atMost = d }
}

// WithWaitAtMost limits the wait for the lock, and for the agent and the cluster. After d, the call fails as if the
// deadline of its context had passed. The limit ends with the grant, so it does not stop the work of Client.Do.
// d is at least a millisecond. To avoid waiting for a holder, use Client.TryDo or TryLock.
func WithWaitAtMost(d time.Duration) LockOption {
	if err := checkMaximumTime("WithWaitAtMost: the duration", d); err != nil {
		return invalidOption(err)
	}
	return func(a *raftlockv1.Acquire) { requestOf(a).waitAtMost = d }
}

func termsOf(a *raftlockv1.Acquire) *raftlockv1.Terms {
	if a.Terms == nil {
		a.Terms = &raftlockv1.Terms{}
	}
	return a.Terms
}

func invalidOption(err error) LockOption {
	return func(a *raftlockv1.Acquire) {
		r := requestOf(a)
		r.err = cmp.Or(r.err, err)
	}
}

// lockRequest is a request for a lock, with its options applied.
type lockRequest struct {
	name       string              // as the caller gave it
	acquire    *raftlockv1.Acquire // the part that is sent to the agent
	atMost     time.Duration       // WithHoldAtMost; 0 means no limit
	waitAtMost time.Duration       // WithWaitAtMost; 0 means no limit
	err        error               // why the request is invalid
}

// requestsInProgress maps an Acquire to its *lockRequest while newLockRequest applies the options.
// Options use it to store an error or a limit. They receive only the Acquire, and the
// signature of LockOption cannot change.
var requestsInProgress sync.Map

// requestOf returns the lockRequest that a belongs to.
func requestOf(a *raftlockv1.Acquire) *lockRequest {
	if r, ok := requestsInProgress.Load(a); ok {
		return r.(*lockRequest)
	}
	return &lockRequest{} // the application called the option directly
}

// newLockRequest applies the options to a, and validates the result.
func newLockRequest(a *raftlockv1.Acquire, opts []LockOption) lockRequest {
	if len(opts) == 0 {
		return lockRequest{name: a.Lock, acquire: a, err: checkName(a.Lock)}
	}
	r := &lockRequest{name: a.Lock, acquire: a}
	requestsInProgress.Store(a, r)
	defer requestsInProgress.Delete(a)
	for i, o := range opts {
		if o == nil {
			return lockRequest{name: r.name, acquire: a, err: invalid("option %d is nil", i+1)}
		}
		o(a)
	}
	r.err = cmp.Or(checkName(a.Lock), r.err, checkTerms(a.Terms), checkMetadata(a.Metadata))
	return *r
}
