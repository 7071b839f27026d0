// Package kubelock lets the leader election of Kubernetes' client-go use a RaftLock lock in place
// of a Lease object. It is a module of its own, so that client-go is no dependency of the SDK.
//
//	lock, ctx := kubelock.New(ctx, client, nil, "my-operator", identity)
//	leaderelection.RunOrDie(ctx, leaderelection.LeaderElectionConfig{ // with the new ctx
//		Lock:          lock,
//		LeaseDuration: 15 * time.Second,
//		RenewDeadline: 10 * time.Second,
//		RetryPeriod:   250 * time.Millisecond,
//		Callbacks:     callbacks, // exit in OnStoppedLeading
//	})
//
// # With controller-runtime
//
// docs/controller-runtime.md has a whole program. These are its main lines:
//
//	lock, leading := kubelock.New(context.Background(), client, nil, "my-operator", identity)
//	context.AfterFunc(leading, func() { log.Fatal(context.Cause(leading)) })
//	options.LeaderElection = true
//	options.LeaderElectionResourceLockInterface = lock
//	options.RetryPeriod = new(250 * time.Millisecond)
//
// Without LeaderElection, the manager ignores the lock, and every replica works.
//
// The process exits when the context ends. It is not enough to pass the context to manager.Start:
// that begins a graceful shutdown, in which the controllers work on beside the next leader's. If you
// cannot exit, also return the context from Options.BaseContext, and let every Reconcile obey its own.
//
// # What it promises
//
// New returns a context that ends as soon as the lock is lost or revoked. Without that context, an
// elector notices a loss only at its next renewal, up to a RetryPeriod later. Run the elector
// with that context: then the context of OnStartedLeading ends at once too, and OnStoppedLeading is
// called. Unless the process is paused, this happens before anybody else can lead. Stop the work
// then.
//
// If a leader releases the lock or its process dies, the next candidate in the lock's queue leads
// milliseconds later. A candidate without an agent or a quorum goes on waiting, and says so in the
// elector's log.
//
// # What it does not promise
//
// A candidate is not always in the queue. It sleeps for up to 2.2 retry periods if it finds a leader
// at its start, and for up to 4.4 after it has seen the leader change. It cannot take over meanwhile,
// which can leave a rolling update without a leader. So keep RetryPeriod short. That adds no load,
// because neither a leader nor a candidate in the queue sends requests at that rate.
//
// A leader that was paused learns of the end of its term when it runs again. Only the fencing token
// can stop its late writes: see Lock.Token.
//
// # How long a term lasts
//
// The TTL of the client or session decides how long a leader without an agent keeps the lock. The durations
// in the elector's configuration do not change that.
//
// The session keeps renewing the lock even after the elector has ended. If the process exits, the
// lock is free at once. A process that goes on has to close the client or session when its work has stopped.
// Close cannot know that, so it frees the lock after the grace (raftlock.WithGrace).
// With ReleaseOnCancel, the elector releases the lock as soon as its context ends, and does not
// wait until your work has stopped.
//
// A lost lock stays lost. To be a candidate again, call New again. Most operators exit instead, and
// are started again.
package kubelock

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/tools/leaderelection/resourcelock"
	"k8s.io/klog/v2"

	raftlock "github.com/raftlock/raftlock/sdk/go"
)

const (
	// identityKey is the key in the lock's metadata that has the leader's identity.
	identityKey = "identity"
	// lookEvery is how often a waiting candidate checks for a new leader.
	lookEvery = 5 * time.Second
	// answerWithin is how long a candidate waits for that check before it reports an error.
	answerWithin = 5 * time.Second
)

var (
	errNotLeading = errors.New("this process does not lead")
	errNewLeader  = errors.New("somebody else leads now")
)

// Lock is a resourcelock.Interface for one elector.
type Lock struct {
	client         *raftlock.Client
	session        *raftlock.Session
	name, identity string
	end            context.CancelCauseFunc // ends the context that New returned

	mu     sync.Mutex // guards the fields below
	held   *raftlock.Lock
	record resourcelock.LeaderElectionRecord // what the elector wrote last, while held
	told   uint64                            // the token of the last other leader that Get reported
	lost   error                             // why this Lock can never lead again
}

var _ resourcelock.Interface = (*Lock)(nil)

// New returns the lock with this name for an elector, and the context with which the elector must
// run. That context ends with ctx, when the lock is lost or revoked, and when a candidate's client is
// closed or its session has ended; context.Cause says why. identity is what other candidates see, and
// must be unique, for example the name of the pod.
//
// session is usually nil: the candidate then uses the client's own session (see Client.Lock), and
// outlasts outages.
func New(ctx context.Context, client *raftlock.Client, session *raftlock.Session, name, identity string) (*Lock, context.Context) {
	ctx, end := context.WithCancelCause(ctx)
	name, identity = strings.Clone(name), strings.Clone(identity)
	return &Lock{client: client, session: session, name: name, identity: identity, end: end}, ctx
}

// Token returns the fencing token of this leader's term. It rises with each term. Send it with
// every write, so that the receiver can refuse a former leader. Errors: raftlock.ErrLost, and
// others if this process does not lead.
func (l *Lock) Token() (uint64, error) {
	lock, err := l.holding()
	if err != nil {
		return 0, err
	}
	return lock.Token()
}

// holding returns the lock if this process leads now.
func (l *Lock) holding() (*raftlock.Lock, error) {
	l.mu.Lock()
	lock, err := l.held, l.lost
	l.mu.Unlock()
	switch {
	case err != nil:
		return nil, err
	case lock == nil:
		return nil, errNotLeading
	}
	if _, err := lock.Token(); err != nil {
		l.lose(err)
		return nil, err
	}
	return lock, nil
}

// lose ends the elector and makes this Lock unusable. If the elector acquired the lock again, it
// would mistake the new term for the old one.
func (l *Lock) lose(err error) {
	l.mu.Lock()
	if l.lost == nil {
		l.lost = err
	}
	l.mu.Unlock()
	l.end(err)
}

// Get reports the leader to the elector. It reports each other leader only once. After that it
// returns NotFound, so that the elector calls Create, which waits for the lock.
func (l *Lock) Get(ctx context.Context) (*resourcelock.LeaderElectionRecord, []byte, error) {
	if _, err := l.holding(); err == nil {
		l.mu.Lock()
		defer l.mu.Unlock()
		return encode(l.record)
	} else if !errors.Is(err, errNotLeading) {
		return nil, nil, err
	}
	leader, token, err := l.otherLeader(ctx)
	if err != nil {
		return nil, nil, err
	}
	if leader == "" {
		return nil, nil, apierrors.NewNotFound(schema.GroupResource{Resource: "raftlock"}, l.name)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.told = token
	// Report a lease of one second, so that the elector waits before it retries. With no lease it
	// would try to update this record at once.
	return encode(resourcelock.LeaderElectionRecord{HolderIdentity: leader, LeaseDurationSeconds: 1})
}

func encode(r resourcelock.LeaderElectionRecord) (*resourcelock.LeaderElectionRecord, []byte, error) {
	raw, err := json.Marshal(r)
	return &r, raw, err
}

// cloneRecord returns a record that shares no string with r, whose memory the caller may reuse.
func cloneRecord(r resourcelock.LeaderElectionRecord) resourcelock.LeaderElectionRecord {
	r.HolderIdentity, r.PreferredHolder = clone(r.HolderIdentity), clone(r.PreferredHolder)
	r.Strategy = clone(r.Strategy)
	return r
}

func clone[S ~string](s S) S { return S(strings.Clone(string(s))) }

// otherLeader returns the leader's identity and token, if the leader is another process that Get
// has not reported yet.
func (l *Lock) otherLeader(ctx context.Context) (identity string, token uint64, err error) {
	ctx, cancel := context.WithTimeout(ctx, answerWithin)
	defer cancel()
	info, err := l.client.Get(ctx, l.name)
	if err != nil {
		return "", 0, err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	identity = info.Metadata[identityKey]
	switch {
	case !info.Held || info.Token == l.told || identity == l.identity:
		return "", 0, nil
	case identity == "": // somebody took the lock without this package
		identity = info.Owner
	}
	return identity, info.Token, nil
}

// Create waits until this process leads. It stops waiting if there is a leader that Get has not
// reported yet; the elector then calls Get, and Create again.
func (l *Lock) Create(ctx context.Context, record resourcelock.LeaderElectionRecord) error {
	l.mu.Lock()
	err := l.lost
	l.mu.Unlock()
	if err != nil {
		return err
	}
	wait, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	go l.lookForNewLeader(wait, stop)
	take := l.client.Lock
	if l.session != nil {
		take = l.session.Lock
	}
	lock, err := take(wait, l.name, raftlock.WithMetadata(map[string]string{identityKey: l.identity}))
	switch {
	case errors.Is(err, raftlock.ErrSessionEnded), errors.Is(err, raftlock.ErrClosed):
		l.lose(err) // without a session, the elector would retry forever
		return err
	case err != nil && context.Cause(wait) != nil:
		return context.Cause(wait)
	case err != nil:
		return err
	}
	l.mu.Lock()
	l.held, l.record = lock, cloneRecord(record)
	l.mu.Unlock()
	go l.endWith(lock)
	return nil
}

// endWith ends the elector when its lock is lost or revoked. It returns when the lock has ended.
func (l *Lock) endWith(lock *raftlock.Lock) {
	select {
	case <-lock.Revoked():
		l.end(raftlock.ErrRevoked) // the elector can still release the lock
		<-lock.Context().Done()
	case <-lock.Context().Done():
	}
	if err := context.Cause(lock.Context()); errors.Is(err, raftlock.ErrLost) {
		l.lose(err)
	}
}

// lookForNewLeader stops the wait when it finds a leader that Get has not reported. It logs an
// outage once, and lets the wait go on, so that the candidate keeps its place in the queue.
func (l *Lock) lookForNewLeader(wait context.Context, stop context.CancelCauseFunc) {
	tick := time.NewTicker(lookEvery)
	defer tick.Stop()
	for failing := false; ; {
		select {
		case <-wait.Done():
			return
		case <-tick.C:
		}
		leader, _, err := l.otherLeader(wait)
		if leader != "" {
			stop(errNewLeader)
			return
		}
		if err != nil && !failing && wait.Err() == nil {
			klog.FromContext(wait).Error(err, "still waiting for the lock", "lock", l.name)
		}
		failing = err != nil
	}
}

// Update succeeds if this process leads now. A record without an identity releases the lock.
func (l *Lock) Update(ctx context.Context, record resourcelock.LeaderElectionRecord) error {
	lock, err := l.holding()
	if err != nil {
		return err
	}
	l.mu.Lock()
	l.record = cloneRecord(record)
	if record.HolderIdentity == "" {
		l.held = nil
	}
	l.mu.Unlock()
	if record.HolderIdentity == "" {
		return lock.Unlock(ctx)
	}
	return nil
}

// RecordEvent does nothing. Who held a lock and when is in the audit log of the agents.
func (l *Lock) RecordEvent(string) {}

// Identity returns the identity that was given to New.
func (l *Lock) Identity() string { return l.identity }

// Describe returns the lock's name for the elector's log.
func (l *Lock) Describe() string { return fmt.Sprintf("raftlock %q", l.name) }
