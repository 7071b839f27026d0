package lines

import (
	"cmp"
	"encoding/hex"
	"maps"
	"slices"
	"time"

	"github.com/raftlock/raftlock/agent/lease"
	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/api/reasons"
)

// The client is sent a new deadline only after it has advanced by TTL/stepFraction. The Host
// advances it in smaller steps if another session has a shorter TTL.
const stepFraction = 20

// Send implements session.Stream. It never blocks.
func (c *conn) Send(r *api.SessionResponse) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch x := r.Response.(type) {
	case *api.SessionResponse_Attached:
		c.attached(x.Attached)
	case *api.SessionResponse_Lease:
		c.deadline = time.Duration(x.Lease.DeadlineNanos)
		c.sayValid()
	case *api.SessionResponse_Answer:
		refused := &api.Standing{Seq: x.Answer.Seq, State: api.Standing_STATE_GONE, Reason: x.Answer.Reason}
		c.update(cmp.Or(x.Answer.Standing, refused), explanation{reasons.CauseName(x.Answer.Cause), x.Answer.Detail})
	case *api.SessionResponse_Update:
		c.update(x.Update.Standing, explanation{})
	case *api.SessionResponse_Reconciled:
		for _, st := range x.Reconciled.Standings {
			c.update(st, explanation{})
		}
		c.listAnswered = c.listAnswered || !x.Reconciled.More
	case *api.SessionResponse_Converted:
		c.changed(x.Converted)
	case *api.SessionResponse_Reach:
		c.say(reply{Op: "reach", Reason: reasons.Name(x.Reach.Reason)})
	case *api.SessionResponse_Ended:
		c.end(x.Ended.Reason, explanation{})
	}
	c.welcome()
	c.forHost.Signal()
	return nil
}

func (c *conn) attached(a *api.Attached) {
	if a.Reason != api.Reason_REASON_OK {
		c.end(a.Reason, explanation{reasons.CauseName(a.Cause), a.Detail})
		return
	}
	// Cap the deadline: after an agent restart, the Host may only be echoing the client's own value
	// from hello, which no leader has confirmed.
	c.deadline = min(time.Duration(a.DeadlineNanos), lease.HolderDeadline(c.greeted.agent, time.Duration(a.TtlNanos)))
	c.mark = c.hello.ID
	if c.hello.ID == 1 {
		c.listAnswered = true
		return
	}
	list := &api.Reconcile{Next: c.hello.ID + 1}
	for _, x := range c.hello.Locks {
		if l := c.locks[x.ID]; l != nil {
			list.Named = append(list.Named, &api.Belief{Seq: x.ID, Token: x.Token, Lock: x.Name, Ended: l.ended})
		}
	}
	c.first = &api.SessionRequest{Request: &api.SessionRequest_Reconcile{Reconcile: list}}
}

// welcome sends "welcome" once the client has been told of every hold that is gone or revoked. The
// client's deadline must not be extended before that. A Reconciled response alone is not enough,
// because it may answer the lock list of an earlier connection.
func (c *conn) welcome() {
	if c.welcomed || !c.listAnswered || slices.ContainsFunc(c.hello.Locks, func(x listed) bool { return !c.isAnswered(x.ID) }) {
		return
	}
	c.welcomed = true
	id := SessionID(c.hello.Key)
	c.say(reply{Op: "welcome", Protocol: protocol, Session: hex.EncodeToString(id[:])})
	c.sayValid()
	for _, id := range slices.Sorted(maps.Keys(c.locks)) {
		c.sayHeld(id, c.locks[id])
	}
}

func (c *conn) sayValid() {
	until := c.pinged.notAfter(c.deadline)
	if c.welcomed && until >= c.until+c.ttl().Milliseconds()/stepFraction {
		c.until = until
		c.say(reply{Op: "valid", Until: &until})
	}
}

// sayHeld sends a hold's grant and any request to release it, unless they were sent already.
func (c *conn) sayHeld(id uint64, l *lock) {
	if !c.welcomed || l.hold == nil || l.unlocked || l.revoked {
		return
	}
	if l.token == 0 {
		l.token = l.hold.Token
		m := reply{Op: "held", ID: id, Token: l.token}
		if l.hold.Mode == api.Mode_MODE_PERMIT {
			m.Permit = &l.hold.Permit
		}
		c.say(m)
	}
	if m := (reply{Op: "asked", ID: id, By: l.hold.By, Why: l.hold.Why}); l.hold.Asked && (l.asked == nil || *l.asked != m) {
		l.asked = &m
		c.say(m)
	}
}

// update handles an acquire's new status from the Host.
func (c *conn) update(st *api.Standing, detail explanation) {
	l := c.locks[st.Seq]
	if l == nil || l.queued != nil { // if still queued, st is about an earlier connection's use of this id
		return
	}
	if l.isTry && !l.answered {
		c.tries--
	}
	c.ack, l.answered = c.ack || !l.answered, true
	switch {
	case st.State == api.Standing_STATE_GONE:
		c.gone(st.Seq, st.Reason, detail)
	case st.State == api.Standing_STATE_WAITING:
		if l.hold == nil && !l.unlocked { // a stale reconcile answer can arrive after the grant
			c.say(reply{Op: "waiting", ID: st.Seq, Position: st.Position, Holder: detail.Message})
		}
	case !st.Revoked:
		l.hold = st
		c.sayHeld(st.Seq, l)
	case l.revoked:
	case l.token != 0:
		l.revoked = true
		c.say(reply{Op: "revoked", ID: st.Seq, By: st.By, Why: st.Why})
	default: // revoked before the client heard of the grant
		l.revoked = true
		c.cancel(st.Seq)
	}
}

// changed passes on the Host's answer, if it belongs to the hold's unanswered change.
func (c *conn) changed(a *api.Converted) {
	if l := c.locks[a.Hold]; l != nil && l.change != 0 && l.change == a.Number {
		l.change = 0
		c.sayChanged(a.Hold, a.Reason, a.Detail)
	}
}

func (c *conn) sayChanged(id uint64, why api.Reason, detail string) {
	c.say(reply{Op: "changed", ID: id, Reason: reasons.Name(why), explanation: explanation{Message: detail}})
}

// again lists the reasons that are sent as AGAIN (retry the request) if the client never saw a
// grant.
var again = []api.Reason{api.Reason_REASON_LOST, api.Reason_REASON_REVOKED, api.Reason_REASON_CANCELLED, api.Reason_REASON_USED_UP}

// gone removes a hold or wait, and sends the client a "gone" message.
func (c *conn) gone(id uint64, why api.Reason, detail explanation) {
	l := c.locks[id]
	delete(c.locks, id)
	c.CountMemory(-entryBytes)
	if l.token == 0 && !l.unlocked && slices.Contains(again, why) {
		c.say(reply{Op: "gone", ID: id, Reason: "AGAIN"})
		return
	}
	c.say(reply{Op: "gone", ID: id, Reason: reasons.Name(why), explanation: detail})
}

// passing lists the temporary reasons, after which another hello may succeed.
var passing = []api.Reason{api.Reason_REASON_QUEUE_FULL, api.Reason_REASON_RATE_LIMITED, api.Reason_REASON_SUPERSEDED}

// end closes the connection. It sends "bye" only for a permanent error, because "bye" makes the
// client drop all its locks.
func (c *conn) end(why api.Reason, detail explanation) {
	m := reply{Op: "bye", Reason: reasons.Name(why), explanation: detail}
	if slices.Contains(passing, why) {
		m.Op = "reach"
	}
	c.say(m)
	c.giveUp()
}
