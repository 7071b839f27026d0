// Package election elects one of several processes as the leader, and tells all of them who
// leads.
//
//	e := election.New(client, nil, "scheduler")
//	err := e.Run(ctx, "10.0.0.7:8080", func(ctx context.Context, term *raftlock.Lock) error {
//		token, err := term.Token() // send it with every write; the store refuses lower ones
//		...
//		return work(ctx, token) // ctx ends when this process no longer leads
//	})
//
// Run campaigns again after each term. Campaign and Resign are its single steps.
//
// The leader is the holder of a lock, so a leader has the same guarantees as a holder. At most one
// process leads at a time: Leads and Token compare the clock with the lock's deadline each time
// they are called, and nobody else can lead before that deadline. The context may end slightly
// after the deadline. Only the fencing token can stop a write that is already in flight by then.
package election

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"strings"
	"sync"
	"time"

	"github.com/raftlock/raftlock/internal/errortext"
	raftlock "github.com/raftlock/raftlock/sdk/go"
	"github.com/raftlock/raftlock/sdk/go/internal/managed"
)

// valueKey is the key in the lock's metadata under which the leader's value is stored.
const valueKey = "value"

// retryAfter is the delay before a failed read of the leader is retried.
const retryAfter = 100 * time.Millisecond

// lookupTimeout limits the read that adds the current leader to an error message.
const lookupTimeout = 500 * time.Millisecond

// ErrNoLeader is returned by Leader if nobody leads now. The errors of Proclaim and Token match it
// if this process does not lead. It is unrelated to raftlock.ErrNoLeader, which is about the
// cluster's own leader.
var ErrNoLeader = errors.New("election: nobody leads")

// notLeadingError says that this process does not lead. It matches ErrNoLeader, although another
// process may lead.
type notLeadingError struct {
	name   string
	leader string // who leads instead; empty if unknown
	ended  error  // why the last term ended, or nil if there was none
}

func (e *notLeadingError) Error() string {
	text := fmt.Sprintf("election %s: this process does not lead", errortext.Quote(e.name))
	if e.ended != nil {
		text += fmt.Sprintf(" any more (%v)", e.ended)
	}
	if e.leader != "" {
		text += "; " + e.leader
	}
	return text
}

func (e *notLeadingError) Is(target error) bool { return target == ErrNoLeader }

func (e *notLeadingError) Unwrap() error { return e.ended }

// Leader describes who leads.
type Leader struct {
	// Value is what the leader has published with Campaign or Proclaim, for example its
	// address.
	Value string
	// Token is the fencing token of the leader's term. Each new term has a higher one.
	Token uint64
	// Owner is the user and the host of the leader, and Agent its agent, as in
	// raftlock.LockInfo.
	Owner, Agent string
}

// Election is one process's handle for an election. All methods are safe from any goroutine,
// but only one Campaign or Run may run at a time.
type Election struct {
	client  *raftlock.Client
	session *raftlock.Session
	name    string

	mu     sync.Mutex // guards the rest
	lock   *raftlock.Lock
	work   *managed.Work  // what Run has called for that lock; nil after Campaign
	atMost *time.Duration // nil without a maximum time
}

// New returns an Election for the lock with this name. Processes with the same name compete.
//
// session is usually nil: the election then uses the client's own session (see Client.Lock), and
// outlasts outages. With another session, the Election is useless once that session has ended.
func New(client *raftlock.Client, session *raftlock.Session, name string) *Election {
	return &Election{client: client, session: session, name: strings.Clone(name)}
}

// WithHoldAtMost gives each later term a maximum time, as raftlock.WithHoldAtMost does, and returns e.
// A leader that calls Extend on its term after each step leads until it hangs for that long.
func (e *Election) WithHoldAtMost(d time.Duration) *Election {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.atMost = &d
	return e
}

// Campaign waits until this process leads, or until ctx ends. Other processes can read value with
// Leader. If this process leads already, Campaign only publishes the new value. After a term was
// lost, call Campaign again to lead again. Call Resign before Close, which otherwise waits for the grace.
// Errors are those of Session.Lock, but Campaign outlasts a drain or a full queue.
func (e *Election) Campaign(ctx context.Context, value string) error {
	if leads, err := e.publish(ctx, value); leads {
		return err
	}
	for first := true; ; first = false {
		l, err := e.acquire(ctx, value)
		if err == nil {
			e.setTerm(l, nil)
		}
		if !errors.Is(err, raftlock.ErrQueueFull) || ctx.Err() != nil && errors.Is(err, ctx.Err()) {
			return err
		}
		if first {
			e.warn(campaignRepeated, "error", err)
		}
		select {
		case <-time.After(campaignEvery):
		case <-ctx.Done():
			return fmt.Errorf("%w: %w", err, errortext.Ended(raftlock.ErrCancelled, ctx.Err()))
		}
	}
}

// acquire waits for the lock.
func (e *Election) acquire(ctx context.Context, value string) (*raftlock.Lock, error) {
	opts := []raftlock.LockOption{raftlock.WithMetadata(map[string]string{valueKey: value})}
	e.mu.Lock()
	if e.atMost != nil {
		opts = append(opts, raftlock.WithHoldAtMost(*e.atMost))
	}
	e.mu.Unlock()
	defer e.group().WatchWait(e.name)()
	if e.session != nil {
		return e.session.Lock(ctx, e.name, opts...)
	}
	return e.client.Lock(ctx, e.name, opts...)
}

func (e *Election) group() *managed.Group {
	if e.session != nil {
		return managed.GroupOf(e.session)
	}
	return managed.GroupOf(e.client)
}

func (e *Election) setTerm(l *raftlock.Lock, w *managed.Work) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.lock, e.work = l, w
}

// Proclaim publishes a new value of the leader. Errors: ErrNoLeader if this process does not
// lead, and those of Lock.Describe.
func (e *Election) Proclaim(ctx context.Context, value string) error {
	leads, err := e.publish(ctx, value)
	if !leads {
		return e.notLeading(ctx, err)
	}
	return err
}

// publish publishes the value if this process leads. If it does not, err says why its last term ended.
func (e *Election) publish(ctx context.Context, value string) (leads bool, err error) {
	l := e.Term()
	if l == nil {
		return false, nil
	}
	err = l.Describe(ctx, map[string]string{valueKey: value})
	return err == nil || l.Valid(), err
}

// Resign ends the term of this process, so that the next candidate can lead. It does nothing if
// this process does not lead, and does not stop a Campaign that is still waiting: end its
// context instead. Errors are those of Lock.Unlock, without ErrLost.
//
// During Run, Resign ends the context of the work. The lock is released when the work has returned, even
// if Resign has returned before. Run then campaigns again. After the grace (raftlock.WithGrace), the work's
// handle is invalid, and Resign fails with raftlock.ErrCancelled and context.DeadlineExceeded. If ctx comes
// from the work's own context, Resign does not wait. As with Lock.Unlock, a handle from LockAgain keeps
// the lock until that handle is unlocked too.
func (e *Election) Resign(ctx context.Context) error {
	e.mu.Lock()
	l, w := e.lock, e.work
	e.mu.Unlock()
	if l == nil {
		return nil
	}
	if w != nil && (l.Valid() || w.KeepsLock()) {
		w.Resign(fmt.Errorf("election %q: resigned: %w", e.name, raftlock.ErrReleased))
		if w.Gave(ctx) {
			return nil
		}
		if err := w.Wait(ctx); err != nil {
			return fmt.Errorf("election %q: resign: the work still runs: %w", e.name, errortext.Ended(raftlock.ErrCancelled, err))
		}
		defer e.group().Lines.Flush() // the end of the grace is logged, and the program may exit next
		if w.KeepsLock() {
			return fmt.Errorf("election %q: resign: the work still runs after the grace of %v, and keeps the lock until it returns: %w",
				e.name, e.group().Grace, errortext.Ended(raftlock.ErrCancelled, context.DeadlineExceeded))
		}
	}
	if err := l.Unlock(ctx); !errors.Is(err, raftlock.ErrLost) {
		return err
	}
	return nil
}

// Leads reports whether this process leads now.
func (e *Election) Leads() bool {
	l := e.Term()
	return l != nil && l.Valid()
}

// Token returns the fencing token of the term if this process leads now. Otherwise it fails with
// ErrNoLeader. That error names the current leader, and the lookup can take half a second. Leads
// never waits.
func (e *Election) Token() (token uint64, err error) {
	if l := e.Term(); l != nil {
		if token, err = l.Token(); err == nil {
			return token, nil
		}
	}
	return 0, e.notLeading(context.Background(), err)
}

// notLeading returns the error of a process that does not lead. It looks up the current leader for
// the message, unless the lock was lost: the caller must then stop its work without delay.
func (e *Election) notLeading(ctx context.Context, ended error) error {
	out := &notLeadingError{name: e.name, ended: ended}
	if e.client == nil || errors.Is(ended, raftlock.ErrLost) {
		return out
	}
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	switch now, err := e.Leader(ctx); {
	case err == nil:
		out.leader = fmt.Sprintf("%q on %q leads, with the value %q", now.Owner, now.Agent, now.Value)
	case errors.Is(err, ErrNoLeader):
		out.leader = "nobody leads"
	}
	return out
}

// Term returns the lock of the last term of this process, or nil if it has never led. Unlike Token,
// Leads and Resign, the returned lock never refers to a later term. Pass it to work that may still
// run when this process campaigns again.
func (e *Election) Term() *raftlock.Lock {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.lock
}

// Context returns a context that ends with the current term of this process. If this process does
// not lead, the context has ended already. After a new Campaign, call Context again.
//
// If an administrator revokes the lock, the context ends when the lease expires. Term().Revoked()
// signals it earlier, so that the leader can finish its work and resign.
func (e *Election) Context() context.Context {
	if l := e.Term(); l != nil {
		_ = l.Valid() // ends the context if the deadline has just passed
		return l.Context()
	}
	ended, cancel := context.WithCancelCause(context.Background())
	cancel(&notLeadingError{name: e.name})
	return ended
}

// Leader returns who leads now. Errors: ErrNoLeader, and those of Client.Get.
func (e *Election) Leader(ctx context.Context) (Leader, error) {
	info, err := e.client.Get(ctx, e.name)
	if err != nil {
		return Leader{}, err
	}
	if !info.Held || info.Kept > 0 {
		return Leader{}, ErrNoLeader
	}
	return Leader{Value: info.Metadata[valueKey], Token: info.Token, Owner: info.Owner, Agent: info.Agent}, nil
}

// leaderNow is Leader, but retries while the agent reaches no leader or no quorum.
func (e *Election) leaderNow(ctx context.Context) (Leader, error) {
	for {
		now, err := e.Leader(ctx)
		if !errors.Is(err, raftlock.ErrNoLeader) && !errors.Is(err, raftlock.ErrNoQuorum) {
			return now, err
		}
		select {
		case <-time.After(retryAfter):
		case <-ctx.Done():
			return now, err
		}
	}
}

// Observe iterates over the leaders: first the one that leads now, and then each new leader and
// each new value. While nobody leads, it waits. If leaders or values change quickly, it may skip
// some, but never the latest. The iteration always ends with an error, even when ctx has ended.
// Errors are those of Client.Watch.
func (e *Election) Observe(ctx context.Context) iter.Seq2[Leader, error] {
	return func(yield func(Leader, error) bool) {
		var last Leader
		for change, err := range e.client.Watch(ctx, raftlock.WatchFilter{Prefix: e.name}) {
			if err != nil {
				yield(Leader{}, err)
				return
			}
			if change.Lock != e.name || change.What != raftlock.Taken && change.What != raftlock.Described {
				continue
			}
			now, err := e.leaderNow(ctx)
			if errors.Is(err, ErrNoLeader) || err == nil && now == last {
				continue
			}
			if last = now; !yield(now, err) || err != nil {
				return
			}
		}
	}
}
