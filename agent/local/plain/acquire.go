package plain

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/raftlock/raftlock/agent/lease"
	"github.com/raftlock/raftlock/agent/local/explain"
	"github.com/raftlock/raftlock/agent/local/uplink"
	"github.com/raftlock/raftlock/fsm"
	"github.com/raftlock/raftlock/fsm/command"
	"github.com/raftlock/raftlock/internal/sleep"
)

const (
	// waitTTL is the base lease of a wait, whatever TTL the caller wants for the lock. It limits
	// how long a wait stays queued after its agent dies. Otherwise the lock could be granted to a
	// caller that has left, and stay blocked for the whole TTL.
	waitTTL = 10 * time.Second
	// Each request in flight lengthens the lease of a wait by waitTTLShare, to limit Raft log
	// traffic. A wait is renewed every third of its lease, so callsMax waits write fewer than 400
	// entries a second instead of 1200.
	waitTTLShare  = 8 * time.Millisecond
	renewFraction = 3
	// waitAhead is how long a wait's lease outlasts the wait's timeout, so that a last-moment grant
	// does not expire before the agent learns of it.
	waitAhead = time.Second
	// A grant is reported only if at least TTL/AheadFraction is left before the holder deadline.
	// Otherwise the agent renews first.
	AheadFraction = 6
)

// requestKey identifies an acquire by its plain session (owner and lock) and the caller's request
// id.
type requestKey struct {
	session fsm.ID
	request string // the caller's request id; empty for a try
}

// acquireID is what the log knows of a caller's request id.
type acquireID [command.AcquireIDBytes]byte

func acquireIDOf(requestID string) acquireID {
	sum := sha256.Sum256([]byte(requestID))
	return acquireID(sum[:command.AcquireIDBytes])
}

// wait is one caller's acquire. Several waits share one waitName if a request is retried while its
// first caller still waits.
type wait struct {
	key   requestKey
	id    acquireID
	want  *command.PlainAcquire // what the caller asked for; without the request id for a try
	terms *command.Terms
	soon  chan struct{} // capacity 1; triggers an immediate resend

	// Only the caller's goroutine uses these fields. queues is true once the request is in the
	// lock's queue. granted is true once the lock is granted with a wait's short lease; the agent
	// then requests the caller's full TTL.
	queues, granted bool
	// behindOwner is true while the request waits outside the queue, for another acquire of its owner to end.
	behindOwner bool
	// answered is the send time of the latest answered request, and lease is the TTL in its answer.
	// missed is true if the lock may have been granted and lost again without this agent noticing.
	answered, lease time.Duration
	missed          bool

	// asked and queued are times for metrics. The Client's mutex guards queued.
	asked, queued time.Duration
	name          *waitName         // the request's id in the Raft log; nil if it cannot be cancelled
	timeline      *explain.Timeline // the Client's mutex guards it
}

type queuedKey struct{}

// WhenQueued makes Acquire call f each time the leader says that the request has to wait.
func WhenQueued(ctx context.Context, f func()) context.Context {
	return context.WithValue(ctx, queuedKey{}, f)
}

type hasGoneKey struct{}

// WithHasGone makes Acquire and Try ask whether the caller has gone before they return a grant, because a context learns
// of a hang-up late. hasGone may block.
func WithHasGone(ctx context.Context, hasGone func() bool) context.Context {
	return context.WithValue(ctx, hasGoneKey{}, hasGone)
}

func callerHasGone(ctx context.Context) bool {
	hasGone, ok := ctx.Value(hasGoneKey{}).(func() bool)
	return ok && hasGone()
}

// Repeated returns the token of the hold that this agent has granted to an acquire, or 0 if it knows none.
func (c *Client) Repeated(lock, owner, requestID string) (token uint64) {
	if requestID == "" {
		return 0
	}
	session, id := fsm.PlainID(owner, lock), acquireIDOf(requestID)
	c.mu.Lock()
	defer c.mu.Unlock()
	if h := c.holds.held[session]; h.acquire == id && h.deadline > c.cfg.Clock() {
		return h.token
	}
	return 0
}

// Acquire acquires a lock for a caller without a session (design section 6). With a request id, it
// queues until the lock is granted or ctx ends. If ctx ends, it cancels the queue entry and returns
// a *WaitOver. It resends the cancel until it is applied. While the
// owner has another acquire of the lock, it waits outside the queue. Without a request id, it is a Try.
//
// The queue entry has a short lease (waitTTL), which Acquire renews. Once the lock is
// granted, the Client requests the caller's full TTL, and answers only after that is committed.
// Close leaves entries queued: if the caller sends the same request to another agent before the wait's
// lease ends, the request keeps its place in the queue.
//
// If terms is nil, the lock is exclusive. limit, if not 0, is the timeout for waiting in the queue,
// counted from the call. It does not apply to the first attempt or to completing a grant, so a free
// lock is granted however short limit is.
func (c *Client) Acquire(ctx context.Context, want *command.PlainAcquire, terms *command.Terms, limit time.Duration) (Reply, error) {
	inQueue := ctx
	if limit > 0 {
		var stop context.CancelFunc
		inQueue, stop = context.WithTimeout(ctx, limit)
		defer stop()
	}
	return c.runAcquire(ctx, inQueue, want, terms, want.RequestId != "")
}

func (c *Client) runAcquire(ctx, inQueue context.Context, want *command.PlainAcquire, terms *command.Terms, mayWait bool) (Reply, error) {
	w := &wait{id: c.identify(want.RequestId), want: want, terms: terms, soon: make(chan struct{}, 1), asked: c.cfg.Clock()}
	if !mayWait && want.RequestId != "" {
		w.want = proto.CloneOf(want)
		w.want.RequestId = ""
		w.name = &waitName{id: c.newName(), callers: 1}
	}
	w.key = requestKey{fsm.PlainID(want.Owner, want.Lock), w.want.RequestId}
	spans := c.spansBelow(ctx)
	nameLock(spans, want)
	w.timeline = c.beginTimeline(ctx, spans, w.asked)
	r, err := c.acquire(ctx, inQueue, w, spans)
	c.trackAcquire(ctx, w, r, err)
	endSpans(spans, r.Result, err)
	return r, err
}

// acquire proposes the request repeatedly until it is granted or refused. inQueue limits the time
// in the lock's queue, and whole limits everything else.
func (c *Client) acquire(whole, inQueue context.Context, w *wait, spans *uplink.Spans) (Reply, error) {
	if no := invalid(take(w.want, w.terms)); no != nil {
		return Reply{Result: no}, nil // validated here, because the caller's request id is not proposed
	}
	isNew, err := c.beginWait(w)
	if err != nil {
		return Reply{}, err
	}
	current := func() context.Context {
		if w.queues && !w.granted {
			return inQueue
		}
		return whole
	}
	for ; ; isNew = false {
		ask := c.nextRequest(inQueue, w)
		asking := current()
		if w.behindOwner {
			asking = whole // like a first attempt: only its answer can show that nothing is left to cancel
		}
		r, err := c.propose(spans.WaitContext(asking), &call{cmd: w.command(ask), acquireID: w.id[:], tryName: w.tryName(), isNew: isNew, ofWait: true, timeline: w.timeline})
		if err == nil && r.Code == command.Code_CODE_RATE_LIMITED && (w.queues || w.granted) {
			err = ErrQueueFull // the wait keeps its place
		}
		if err == nil {
			c.noteLease(w, ask, r)
			w.behindOwner = r.OwnerBusy && w.want.RequestId != ""
		}
		switch {
		case err == nil && w.behindOwner:
			w.missed = w.missed || w.granted
			w.granted, w.lease = false, 0
			c.noteWaiting(whole, w, spans, r)
		case err == nil && w.granted && queues(r.Result):
			c.startAgain(w, r)
			continue
		case err == nil && queues(r.Result):
			c.noteWaiting(whole, w, spans, r)
		case err == nil && c.endsSoon(r):
			c.prepareRepeat(w)
			w.granted, w.missed = w.want.RequestId != "", true
			continue // renew with the caller's TTL before answering
		case err == nil && !w.granted && holds(r.Result) && (r.TtlNanos < w.want.TtlNanos || w.defersMinimumTime()):
			w.granted = true
			c.prepareRepeat(w)
			continue // request the caller's full TTL and minimum hold time
		case err == nil && holds(r.Result) && w.name != nil && callerHasGone(whole):
			return Reply{}, c.giveUp(whole, w, errors.Join(ErrUnknown, context.Canceled)) // nobody would read the answer
		case err == nil:
			c.endWait(w, r)
			if r.Code != command.Code_CODE_OK && w.missed {
				return Reply{}, ErrUnknown
			}
			return r, nil
		case (w.queues || w.granted) && errors.Is(err, ErrQueueFull):
			// Overloaded, but the cluster has the request already: retry after a pause.
		default:
			return Reply{}, c.giveUp(current(), w, err)
		}
		c.prepareRepeat(w)
		if err := c.pause(current(), w, err != nil); err != nil {
			return Reply{}, c.giveUp(current(), w, err)
		}
	}
}

// noteWaiting notes the answer r, after which w waits for other callers.
func (c *Client) noteWaiting(ctx context.Context, w *wait, spans *uplink.Spans, r Reply) {
	w.queues = true
	if queued, ok := ctx.Value(queuedKey{}).(func()); ok {
		queued()
	}
	c.measureQueued(spans.Context(), w)
	c.noteQueued(w, spans, r)
}

// defersMinimumTime reports whether the minimum hold time is requested only after the grant.
// Otherwise, if this agent died during the wait, the lock would stay taken for that time, unused.
func (w *wait) defersMinimumTime() bool { return w.want.RequestId != "" && w.terms.GetLeastNanos() > 0 }

// command returns the command that asks for the lock now.
func (w *wait) command(ask *command.PlainAcquire) *command.Command {
	c := take(ask, proto.CloneOf(w.terms))
	if w.defersMinimumTime() && !w.granted {
		// The kind stays, so a cluster that does not allow this minimum time refuses before it grants.
		command.TermsOf(c).LeastNanos = 0
	}
	return c
}

// take returns the command that takes a lock with these terms.
func take(ask *command.PlainAcquire, terms *command.Terms) *command.Command {
	if terms == nil {
		return &command.Command{Kind: &command.Command_PlainAcquire{PlainAcquire: ask}}
	}
	c := &command.Command{}
	c.SetPlainTake(ask, terms)
	return c
}

// beginWait registers a wait to receive the leader's notices, and assigns its id in the Raft log. isNew is
// false if the acquire repeats one whose hold or wait this agent knows.
func (c *Client) beginWait(w *wait) (isNew bool, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case c.stopping && w.tryName() != "":
		return false, ErrClosed
	case c.load() >= callsMax:
		return false, ErrTooMany
	}
	c.waits[w] = struct{}{}
	c.waitsOf[w.key.session] = append(c.waitsOf[w.key.session], w)
	c.nameWait(w)
	h := c.holds.held[w.key.session]
	repeats := h.acquire == w.id && h.deadline > w.asked || w.name != nil && w.name.sent
	return !repeats, nil
}

// prepareRepeat records that a wait's request was sent, and assigns a new waitName if the old one
// is used up.
func (c *Client) prepareRepeat(w *wait) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if w.name != nil && !w.behindOwner {
		w.name.sent = true
	}
	cause := explain.Commit
	if w.queues && !w.granted {
		cause = explain.Wait
	}
	w.timeline.Enter(cause, c.cfg.Clock())
	c.nameWait(w)
}

// endWait ends a wait that was answered with r.
func (c *Client) endWait(w *wait, r Reply) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.forgetWait(w)
	if w.name != nil {
		if r.Code == command.Code_CODE_OK { // the caller is told that it holds the lock
			w.name.told, w.name.toldAt = true, max(w.name.toldAt, r.whole.GetApplied())
		} else if w.tryName() != "" && (w.name.sent || r.Repeated) {
			c.cancelWait(w) // an earlier sending may hold the lock
		}
		w.name.callers--
		c.forgetUnused(w.name)
	}
}

// nextRequest returns the next acquire to propose for w: with the caller's TTL if the lock was
// granted, and with a wait's short TTL otherwise. A plain session's TTL can never be lowered, so a
// wait must not request more than it needs.
func (c *Client) nextRequest(ctx context.Context, w *wait) *command.PlainAcquire {
	c.mu.Lock()
	defer c.mu.Unlock()
	if w.want.RequestId == "" {
		return w.want // a try, which does not wait
	}
	ask := proto.CloneOf(w.want)
	ask.RequestId = w.name.id
	if !w.granted {
		ttl := waitTTL + time.Duration(min(len(c.calls)+len(c.waits), callsMax))*waitTTLShare
		if end, ok := ctx.Deadline(); ok {
			ttl = min(ttl, max(time.Until(end), 0)+waitAhead)
		}
		ask.TtlNanos = min(ask.TtlNanos, uint64(ttl))
	}
	return ask
}

// startAgain handles a grant that expired before the agent could extend it. The extension (answered
// by r) has then queued a new wait with the caller's full TTL, which startAgain replaces with a
// short-lease wait. It does not cancel the long wait if other callers share its waitName or were
// granted the lock, because that could end their hold; the last such caller cancels if needed.
func (c *Client) startAgain(w *wait, r Reply) {
	c.mu.Lock()
	defer c.mu.Unlock()
	w.granted, w.missed = false, true
	n := w.name
	if n == nil {
		return
	}
	n.callers--
	if n.toldAt < r.whole.GetApplied() {
		n.told = false // the hold reported to an earlier caller has ended
	}
	if n.callers == 0 && !n.told {
		c.cancelWait(w)
	}
	if c.names[n.key] == n {
		delete(c.names, n.key) // later callers get a new waitName
	}
	w.name = nil
	c.nameWait(w)
}

// noteLease records the lease from answer r. It sets w.missed if a whole lease has passed since the
// previous answer, or since ask was first sent: a grant may have expired unnoticed in between.
func (c *Client) noteLease(w *wait, ask *command.PlainAcquire, r Reply) {
	before := w.lease != 0 || r.Repeated
	if w.lease == 0 {
		w.answered, w.lease = r.Sent, time.Duration(ask.TtlNanos)
	}
	w.missed = w.missed || before && c.leaseMayBeOver(w)
	w.answered, w.lease = r.Sent, time.Duration(cmp.Or(r.TtlNanos, ask.TtlNanos))
}

// leaseMayBeOver reports whether a grant made right after the last answer could have expired by
// now.
func (c *Client) leaseMayBeOver(w *wait) bool { return w.lease != 0 && c.leaseLeft(w) <= 0 }

// leaseLeft returns the guaranteed remaining time of the lease in the last answer.
func (c *Client) leaseLeft(w *wait) time.Duration {
	return lease.HolderDeadline(w.answered, w.lease) - c.cfg.Clock()
}

// endsSoon reports whether r grants a hold whose holder deadline is too close for the caller to use
// it. It returns false for a revoked hold, which cannot be renewed.
func (c *Client) endsSoon(r Reply) bool {
	if !holds(r.Result) {
		return false
	}
	ttl := time.Duration(r.TtlNanos)
	return lease.HolderDeadline(r.Sent, ttl)-c.cfg.Clock() < ttl/AheadFraction
}

// pause blocks until the acquire must be resent: the plain session has changed, or the wait's lease
// is due for renewal. A lease that outlasts the wait is not renewed. A request refused because of
// load is always retried.
func (c *Client) pause(ctx context.Context, w *wait, refused bool) error {
	var renew <-chan time.Time
	switch end, ok := ctx.Deadline(); {
	case w.behindOwner && refused:
		renew = time.After(waitAhead)
	case w.behindOwner: // it has no lease, and the leader reports the end of the other acquire
	case refused || !ok || c.leaseLeft(w) < time.Until(end)+waitAhead/2:
		renew = time.After(max(w.lease/renewFraction, time.Millisecond))
	}
	var err error
	select {
	case <-w.soon:
		return nil
	case <-renew:
		return nil
	case <-c.gone:
		err = ErrClosed
	case <-ctx.Done():
		err = ctx.Err()
	}
	if w.behindOwner {
		return err // the cluster does not have the request
	}
	return errors.Join(ErrUnknown, err)
}

// askSoon makes a wait resend its acquire at once.
func (w *wait) askSoon() {
	sleep.Wake(w.soon)
}

// queues reports whether r says that the request is in the lock's queue.
func queues(r *command.Result) bool {
	return r.Code == command.Code_CODE_OK && len(r.Standings) == 1 &&
		r.Standings[0].State == command.Standing_STATE_WAITING
}

// holds reports whether r is a hold that can be renewed.
func holds(r *command.Result) bool {
	return r.Code == command.Code_CODE_OK && len(r.Standings) == 1 &&
		r.Standings[0].State == command.Standing_STATE_HELD && !r.Standings[0].Revoked
}
