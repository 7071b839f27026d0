package plain

import (
	"context"
	"time"

	"github.com/raftlock/raftlock/agent/lease"
	"github.com/raftlock/raftlock/agent/local/audit"
	"github.com/raftlock/raftlock/agent/local/translate"
	"github.com/raftlock/raftlock/fsm"
	"github.com/raftlock/raftlock/fsm/command"
	"github.com/raftlock/raftlock/internal/telemetry/measure"
)

// This file enters the answers to acquires, renewals and releases into the holdTable, and reports them to the
// audit log and the metrics.

// trackAcquire tracks the outcome of an acquire. A repeat of one that was granted
// counts as a renewal.
func (c *Client) trackAcquire(ctx context.Context, w *wait, r Reply, err error) {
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
	if outcome == measure.Granted && !c.trackHold(ctx, w, r, now) {
		c.cfg.Metrics.Renewed(1)
		return
	}
	c.measureAcquire(ctx, w, outcome, now)
}

// trackHold stores a hold, and reports whether it is new. After a retry, an unknown hold counts as
// new even if the answer says "renewed": an earlier attempt may have got the lock and lost its
// answer.
func (c *Client) trackHold(ctx context.Context, w *wait, r Reply, now time.Duration) (isNew bool) {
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

// trackAnswer tracks renewals and releases.
func (c *Client) trackAnswer(ctx context.Context, x *call, r Reply) {
	switch k := x.cmd.Kind.(type) {
	case *command.Command_PlainRenew:
		switch {
		case r.Code != command.Code_CODE_OK || len(r.Standings) != 1:
			c.noteRefused(fsm.PlainID(k.PlainRenew.Owner, k.PlainRenew.Lock), k.PlainRenew.Token, r.Code)
		case r.Standings[0].Revoked:
			c.noteRevoked(fsm.PlainID(k.PlainRenew.Owner, k.PlainRenew.Lock), r.Standings[0].Token)
		default:
			c.trackRenewed(ctx, k.PlainRenew, r)
		}
	case *command.Command_PlainRelease:
		if r.Released() {
			c.trackReleased(ctx, k.PlainRelease, x.by)
		} else {
			c.noteRefused(fsm.PlainID(k.PlainRelease.Owner, k.PlainRelease.Lock), k.PlainRelease.Token, r.Code)
		}
	}
}

func (c *Client) trackRenewed(ctx context.Context, renewed *command.PlainRenew, r Reply) {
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

func (c *Client) trackReleased(ctx context.Context, released *command.PlainRelease, by Releaser) {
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
