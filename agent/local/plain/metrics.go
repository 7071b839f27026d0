package plain

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/raftlock/raftlock/agent/local/audit"
	"github.com/raftlock/raftlock/agent/local/translate"
	"github.com/raftlock/raftlock/fsm"
	"github.com/raftlock/raftlock/fsm/command"
	"github.com/raftlock/raftlock/lease"
	"github.com/raftlock/raftlock/telemetry/measure"
)

// holdTable tracks the plain holds that were last acquired or renewed through this agent, for
// metrics, drains and heldBefore. The agent does not learn of releases through other agents, so a hold stays
// listed until its holder deadline, or until it is released here. The Client's mutex guards the
// table.
type holdTable struct {
	held    map[fsm.ID]hold
	sweepAt int
	sweptAt time.Duration // when expired holds were last removed
	// lost is called for each hold that has ended without a release. It may be nil.
	lost func(x hold, now time.Duration)
}

type hold struct {
	lock       string
	owner      string
	token      uint64
	acquire    acquireID // zero if the hold was only renewed here
	deadline   time.Duration
	ttl        time.Duration
	granted    time.Duration // 0: granted elsewhere, or before this agent's start
	seen       time.Duration // when it was first acquired or renewed here; put sets it
	applied    uint64        // the leader's applied index in its last answer; 0: not known
	revoked    bool
	attempted  bool         // its owner has tried to renew or release it here during this lease
	endedEarly bool         // the leader has said before the deadline that the hold is gone
	caller     audit.Caller // who acquired or renewed it last
}

// sweepMin is the table size that triggers the first sweep of expired holds. The next sweep comes
// when the table has doubled.
const sweepMin = 1024

func (t *holdTable) put(id fsm.ID, x hold, now time.Duration) {
	if t.held == nil {
		t.held, t.sweepAt = make(map[fsm.ID]hold), sweepMin
	}
	x.seen = now
	if old, have := t.held[id]; have && old.token == x.token {
		x.seen, x.acquire = old.seen, cmp.Or(x.acquire, old.acquire)
	} else if have {
		t.end(old, now)
	}
	t.held[id] = x
	if len(t.held) >= t.sweepAt {
		t.sweepAt = max(sweepMin, 2*t.count(now))
	}
}

func (t *holdTable) end(x hold, now time.Duration) {
	if t.lost != nil {
		t.lost(x, now)
	}
}

// count deletes the holds whose holder deadline has passed, and returns how many are left.
func (t *holdTable) count(now time.Duration) int {
	t.sweptAt = now
	for id, x := range t.held {
		if now >= x.deadline {
			delete(t.held, id)
			t.end(x, now)
		}
	}
	return len(t.held)
}

// Count returns how many acquires wait in the queue of their lock, and how many plain holds
// were last acquired or renewed here and have not expired.
func (c *Client) Count() (waits, holds int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for w := range c.waits {
		if w.queued != 0 {
			waits++
		}
	}
	return waits, c.holds.count(c.cfg.Clock())
}

// HoldAges lists the holds that Count counts.
func (c *Client) HoldAges() (holds []measure.Hold) {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := c.cfg.Clock()
	for _, x := range c.holds.held {
		if now < x.deadline {
			holds = append(holds, measure.Hold{Lock: x.lock, Age: now - x.seen})
		}
	}
	return holds
}

// LeaseLeft returns the longest time left until the holder deadline of any plain hold tracked here.
func (c *Client) LeaseLeft() (longest time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := c.cfg.Clock()
	for _, x := range c.holds.held {
		longest = max(longest, x.deadline-now)
	}
	return longest
}

// Hold is a lock that was last acquired or renewed here, without a session.
type Hold struct {
	Lock, Owner string
	Token       uint64
	// Applied is a log index at which the state has this hold, unless it has ended. 0: not known.
	Applied uint64
}

// Holds returns the unexpired plain holds that were last acquired or renewed here, sorted by lock
// name. Some may have been released at another agent.
func (c *Client) Holds() []Hold {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.holds.count(c.cfg.Clock())
	var out []Hold
	for _, x := range c.holds.held {
		out = append(out, Hold{Lock: x.lock, Owner: x.owner, Token: x.token, Applied: x.applied})
	}
	slices.SortFunc(out, func(a, b Hold) int { return cmp.Compare(a.Lock, b.Lock) })
	return out
}

// measureQueued records the metrics for an acquire that has entered the lock's queue.
func (c *Client) measureQueued(ctx context.Context, w *wait) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if w.queued == 0 {
		w.queued = c.cfg.Clock()
		c.cfg.Metrics.AcquireAnswered(ctx, measure.Queued, w.queued-w.asked)
	}
}

// measureAcquire measures the outcome of an acquire. A repeat of one that was granted
// counts as a renewal.
func (c *Client) measureAcquire(ctx context.Context, w *wait, r Reply, err error) {
	if st := r.GetStandings(); len(st) == 1 && st[0].Revoked {
		c.noteRevoked(w.key.session, st[0].Token)
	}
	outcome := outcomeOf(ctx, r, err)
	if outcome == measure.Cancelled {
		outcome = translate.OutcomeAt(outcome, c.cfg.Reach())
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	now := c.cfg.Clock()
	c.endTimeline(ctx, w, r, outcome, now)
	if outcome == measure.Granted && !c.noteHold(ctx, w, r, now) {
		c.cfg.Metrics.Renewed(1)
		return
	}
	c.cfg.Metrics.Acquired(outcome)
	if outcome == measure.Granted {
		c.cfg.Metrics.Took(w.want.Lock)
	}
	if w.queued != 0 {
		c.cfg.Metrics.Waited(ctx, translate.OutcomeOfWait(outcome), now-w.queued)
		return
	}
	c.cfg.Metrics.AcquireAnswered(ctx, outcome, now-w.asked)
}

func outcomeOf(ctx context.Context, r Reply, err error) string {
	var over *WaitOver // a timeout before the request was queued counts as failed
	switch {
	case errors.As(err, &over) && over.Waited, err != nil && errors.Is(ctx.Err(), context.Canceled):
		return measure.Cancelled
	case errors.Is(err, ErrQueueFull), errors.Is(err, ErrTooMany):
		return measure.Refused
	case err != nil:
		return measure.Failed
	case r.Code != command.Code_CODE_OK:
		return translate.Outcome(translate.Reason(r.Code))
	case len(r.Standings) == 1 && r.Standings[0].Revoked:
		return measure.Refused // nothing was renewed
	}
	return measure.Granted
}

// noteHold stores a hold, and reports whether it is new. After a retry, an unknown hold counts as
// new even if the answer says "renewed": an earlier attempt may have got the lock and lost its
// answer.
func (c *Client) noteHold(ctx context.Context, w *wait, r Reply, now time.Duration) (isNew bool) {
	want, id, token := w.want, w.key.session, r.Standings[0].Token
	known, have := c.holds.held[id]
	have = have && known.token == token
	x := hold{
		lock: want.Lock, owner: want.Owner, token: token, deadline: lease.HolderDeadline(r.Sent, time.Duration(r.TtlNanos)), caller: c.caller(ctx),
		applied: r.whole.GetApplied(), ttl: time.Duration(r.TtlNanos), acquire: w.id,
	}
	isNew = !have && (!r.Renewed || r.Repeated)
	switch {
	case isNew:
		x.granted = now
	case have:
		x.granted = known.granted
	}
	c.holds.put(id, x, now)
	if isNew {
		c.record(ctx, audit.Took, "", want.Lock, want.Owner, token)
	}
	return isNew
}

// measureAnswer measures renewals and releases.
func (c *Client) measureAnswer(ctx context.Context, x *call, r Reply) {
	switch k := x.cmd.Kind.(type) {
	case *command.Command_PlainRenew:
		switch {
		case r.Code != command.Code_CODE_OK || len(r.Standings) != 1:
			c.noteRefused(fsm.PlainID(k.PlainRenew.Owner, k.PlainRenew.Lock), k.PlainRenew.Token, r.Code)
		case r.Standings[0].Revoked:
			c.noteRevoked(fsm.PlainID(k.PlainRenew.Owner, k.PlainRenew.Lock), r.Standings[0].Token)
		default:
			c.measureRenewed(ctx, k.PlainRenew, r)
		}
	case *command.Command_PlainRelease:
		if r.Released() {
			c.measureReleased(ctx, k.PlainRelease, x.by)
		} else {
			c.noteRefused(fsm.PlainID(k.PlainRelease.Owner, k.PlainRelease.Lock), k.PlainRelease.Token, r.Code)
		}
	}
}

func (c *Client) measureRenewed(ctx context.Context, renewed *command.PlainRenew, r Reply) {
	c.mu.Lock()
	defer c.mu.Unlock()
	id := fsm.PlainID(renewed.Owner, renewed.Lock)
	x := hold{
		lock: renewed.Lock, owner: renewed.Owner, token: r.Standings[0].Token, deadline: lease.HolderDeadline(r.Sent, time.Duration(r.TtlNanos)), caller: c.caller(ctx),
		applied: r.whole.GetApplied(), ttl: time.Duration(r.TtlNanos),
	}
	if known, ok := c.holds.held[id]; ok && known.token == x.token {
		x.granted = known.granted
	}
	c.holds.put(id, x, c.cfg.Clock())
	c.cfg.Metrics.Renewed(1)
}

func (c *Client) measureReleased(ctx context.Context, released *command.PlainRelease, by Releaser) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.cfg.Metrics.Released(measure.Released)
	reason := ""
	if by.Exited {
		reason = audit.Exited
	}
	c.record(ctx, audit.Released, reason, released.Lock, released.Owner, released.Token)
	id := fsm.PlainID(released.Owner, released.Lock)
	x, ok := c.holds.held[id]
	if !ok || x.token != released.Token {
		return
	}
	delete(c.holds.held, id)
	if x.granted != 0 {
		c.cfg.Metrics.HeldFor(measure.Released, c.cfg.Clock()-x.granted)
	}
}
