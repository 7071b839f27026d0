package session

// The holder deadline is the time, on this host's clock, until which an application may rely on a
// hold. The leader grants the lock to nobody else before it (design section 5). Only this file
// changes a deadline, or the TTL from which it is computed. It keeps these rules:
//
//  1. The deadline counts from the first sending of the message that renewed the lease (renew,
//     attachSent). An open or resume counts only if the leader has confirmed it (attached).
//  2. Holds whose deadline has passed are lost before any deadline moves (expire), and stay lost.
//  3. A heartbeat counts only if it was sent after the leader confirmed the session on this link
//     (confirm, suspend).
//  4. The deadline of a revoked hold is never extended (revoke). So a resume counts only after its
//     reconcile has shown which holds are revoked (reconciled).
//  5. A smaller TTL counts before it is requested (lower). A larger one counts only for messages
//     that are sent after its answer (noteTTL).
//  6. A hold from before this agent's restart lasts until the deadline that its application was
//     given then (resume, adopt).
//
// The caller has three duties. It calls revoke for every revoked hold of a reconcile before confirm
// and reconciled. It never reports a revoked hold. And it keeps a TTL change in entries from lower
// until the answer, but drops it before noteTTL.

import (
	"math"
	"time"

	"github.com/raftlock/raftlock/agent/lease"
)

// aheadFraction: a grant is reported only if more than TTL/aheadFraction is left before the deadline.
const aheadFraction = 6

// holderLease is a session's lease as its holder sees it. It sends nothing and reads no clock.
// Parameters named lastBeat are the number of the latest heartbeat that this agent has sent.
type holderLease struct {
	listener leaseListener
	entries  map[uint64]*entry // the session's own map

	deadline time.Duration
	// earlierDeadline is the latest deadline that the application may have been given before this
	// agent restarted.
	earlierDeadline time.Duration
	// soonest is a lower bound on the deadlines of all holds. It lets most calls of expire skip the
	// scan. Whatever shortens a deadline or adds a hold must lower it.
	soonest time.Duration
	// revoked has the sequence numbers of the revoked holds. Only these can expire before deadline.
	revoked map[uint64]struct{}

	// inForce is the TTL that the cluster reported last. ttl is used to compute the deadline: it is
	// never longer than inForce, and never longer than a TTL that was requested and not answered
	// yet. nextTTL is a longer TTL that will replace ttl when a heartbeat with a number above
	// nextTTLAfter is answered.
	inForce, ttl, nextTTL time.Duration
	nextTTLAfter          uint64

	// attachSeq identifies the latest open or resume, and attachFirst is when it was first sent.
	// attachDeadline is the deadline that follows from its answer.
	attachSeq                   uint64
	attachFirst, attachDeadline time.Duration

	// confirmed is true once the leader has associated the session with the current link.
	// Heartbeats numbered above confirmedAfter then renew the session.
	confirmed      bool
	confirmedAfter uint64
}

// revocation is the part of an entry that holderLease.revoke sets.
type revocation struct {
	revoked        bool
	frozenDeadline time.Duration
}

// leaseListener tells the application what a holderLease has decided. It is called at once, so
// the application learns of a loss before it gets a later deadline.
type leaseListener interface {
	holdsLost([]*entry)
	deadlineExtended(now time.Duration)
	ttlChanged()
}

func newHolderLease(listener leaseListener, entries map[uint64]*entry) holderLease {
	return holderLease{listener: listener, entries: entries, revoked: make(map[uint64]struct{})}
}

// deadlineOf returns the deadline of one hold.
func (l *holderLease) deadlineOf(e *entry) time.Duration {
	v := l.deadline
	if e.revoked {
		v = min(v, e.frozenDeadline)
	}
	if e.grant == grantListed {
		v = max(v, l.earlierDeadline)
	}
	return v
}

// deadlineToReport returns the deadline that the application is told for one hold. It is 0 for a
// revoked hold from before the restart: only the application knows that deadline, because the
// session's may have been extended since the revocation.
func (l *holderLease) deadlineToReport(e *entry) time.Duration {
	switch {
	case !e.revoked:
		return l.deadline
	case e.grant == grantListed:
		return 0
	}
	return min(l.deadline, e.frozenDeadline)
}

// latest returns an upper bound on the deadlines of all holds.
func (l *holderLease) latest() time.Duration { return max(l.deadline, l.earlierDeadline) }

// mayHaveExpired reports whether the deadline of a hold may have passed, without looking at the holds.
func (l *holderLease) mayHaveExpired(now time.Duration) bool {
	return now >= l.soonest && (now >= l.deadline || len(l.revoked) > 0)
}

// expire marks every reported hold whose deadline has passed as lost. It also runs on every Tick
// and on every request.
func (l *holderLease) expire(now time.Duration) {
	if now < l.soonest {
		return
	}
	if now < l.deadline && len(l.revoked) == 0 {
		l.soonest = l.deadline
		return
	}
	l.soonest = math.MaxInt64
	var lost []*entry
	for _, e := range l.entries {
		if !e.inUse() {
			continue
		}
		v := l.deadlineOf(e)
		if now >= v {
			e.lost, lost = true, append(lost, e)
			continue
		}
		l.soonest = min(l.soonest, v)
	}
	if len(lost) > 0 {
		l.listener.holdsLost(lost)
	}
}

// extend is the only function that moves the deadline forward, once resume has set it.
func (l *holderLease) extend(v, now time.Duration) {
	l.expire(now)
	if v > l.deadline {
		l.deadline = v
		l.listener.deadlineExtended(now)
	}
}

// open sets the TTL of a session that the cluster has not answered yet.
func (l *holderLease) open(ttl time.Duration) { l.ttl = ttl }

// resume is called before a resume is sent, with the TTL and the deadline that the application
// knows. They count only if the session was opened before this agent restarted.
func (l *holderLease) resume(ttl, told, now time.Duration) {
	if l.ttl == 0 {
		l.ttl = min(ttl, idleTTL)
		l.earlierDeadline = min(told, now+ttlMax)
		l.deadline = min(l.earlierDeadline, now+l.ttl)
	}
	// The leader may apply the resume at any time, and that replaces the confirmed attachment.
	l.suspend()
}

// attachSent notes that an open or resume is sent. Only the first sending counts, because the answer
// may be to that one.
func (l *holderLease) attachSent(seq uint64, now time.Duration) {
	if l.attachSeq != seq {
		l.attachSeq, l.attachFirst = seq, now
	}
}

// attached notes the answer to an open or resume. The deadline moves only in opened or reconciled.
func (l *holderLease) attached(ttl time.Duration, confirmed bool, lastBeat uint64) {
	l.noteTTL(ttl, lastBeat)
	// A larger TTL takes effect at once, because heartbeats sent earlier can no longer extend the
	// deadline. The answer to the application must include it: the SDK needs the largest TTL from
	// which any of its deadlines was computed.
	l.useNextTTL()
	l.attachDeadline = lease.HolderDeadline(l.attachFirst, l.ttl)
	if !confirmed {
		l.attachDeadline = 0 // the leader may be ending the session
	}
}

// opened follows attached for an open. A new session has no hold that could be revoked.
func (l *holderLease) opened(now time.Duration) { l.extend(l.attachDeadline, now) }

// reconciled is called once a reconcile has shown every revocation.
func (l *holderLease) reconciled(now time.Duration) {
	l.extend(l.attachDeadline, now)
	l.attachDeadline = 0 // use it only once: the TTL from which it was computed may change
}

// confirm lets later heartbeats renew the session.
func (l *holderLease) confirm(lastBeat uint64) { l.confirmed, l.confirmedAfter = true, lastBeat }

// suspend keeps heartbeats from renewing the session until the next confirm.
func (l *holderLease) suspend() { l.confirmed = false }

// renew handles the answer to a heartbeat that did not except the session, and reports whether the
// deadline moved.
func (l *holderLease) renew(number uint64, sent, now time.Duration) bool {
	if !l.confirmed || number <= l.confirmedAfter {
		return false
	}
	if number > l.nextTTLAfter {
		l.useNextTTL()
	}
	was := l.deadline
	l.extend(lease.HolderDeadline(sent, l.ttl), now)
	return l.deadline > was
}

// hasTimeForGrant reports whether enough time is left before the deadline to report a grant.
func (l *holderLease) hasTimeForGrant(now time.Duration) bool {
	return l.deadline-now > l.ttl/aheadFraction
}

// report notes that the application is told of a grant.
func (l *holderLease) report(e *entry) {
	e.grant = grantReported
	l.soonest = min(l.soonest, l.deadline)
}

// adopt notes that the application has listed e as a hold.
func (l *holderLease) adopt(e *entry) {
	if !e.reported() {
		e.grant = grantListed
	}
	l.soonest = 0 // the hold may have expired already
}

// revoke freezes the deadline of a hold, and reports whether the revocation is new. From now on,
// heartbeats renew the session but not this hold.
func (l *holderLease) revoke(e *entry, now time.Duration) bool {
	if e.revoked {
		return false
	}
	l.expire(now)
	e.revoked, e.frozenDeadline = true, l.deadline
	l.revoked[e.seq] = struct{}{}
	return true
}

// forget is called when the session drops an entry.
func (l *holderLease) forget(e *entry) { delete(l.revoked, e.seq) }

// lower is called before a TTL is requested from the cluster. If that TTL is smaller, lower
// shortens every deadline and returns true.
func (l *holderLease) lower(ttl, now time.Duration) bool {
	l.expire(now)
	if l.nextTTL > ttl {
		l.nextTTL = 0 // drop the pending increase; this request's answer sets the TTL
	}
	// After a restart, earlierDeadline may come from a TTL above l.ttl.
	v := lease.HolderDeadline(now, ttl)
	l.earlierDeadline = min(l.earlierDeadline, v)
	l.soonest = min(l.soonest, v)
	if ttl >= l.ttl {
		return false
	}
	l.deadline, l.attachDeadline = min(l.deadline, v), min(l.attachDeadline, v)
	for _, e := range l.entries {
		e.frozenDeadline = min(e.frozenDeadline, v) // a new leader computes the end of a revoked hold from the new TTL
	}
	l.useTTL(ttl)
	return true
}

// noteTTL stores the TTL from a cluster answer. Every answer, even a replayed one, has the current
// TTL, and answers arrive in log order, so the latest answer is right.
func (l *holderLease) noteTTL(ttl time.Duration, lastBeat uint64) {
	if ttl != 0 {
		l.inForce = ttl
	}
	switch {
	case ttl == 0 || l.ttlChanging():
	case ttl <= l.ttl || l.ttl == 0:
		l.nextTTL = 0
		l.useTTL(ttl)
	default:
		l.nextTTL, l.nextTTLAfter = ttl, lastBeat
	}
}

// ttlRefused goes back to the cluster's TTL after a TTL change was refused.
func (l *holderLease) ttlRefused(lastBeat uint64) { l.noteTTL(l.inForce, lastBeat) }

// ttlUnknown is called if a TTL change may or may not have been applied. The smaller TTL counts
// until a later answer settles it.
func (l *holderLease) ttlUnknown() { l.inForce = min(l.inForce, l.ttl) }

// largestTTL includes an increase that does not count for the deadline yet.
func (l *holderLease) largestTTL() time.Duration { return max(l.ttl, l.nextTTL) }

// ttlChanging reports whether a change of TTL is not answered yet.
func (l *holderLease) ttlChanging() bool {
	for _, e := range l.entries {
		if e.cmd.GetSetTtl() != nil {
			return true
		}
	}
	return false
}

func (l *holderLease) useNextTTL() {
	if l.nextTTL != 0 {
		l.useTTL(l.nextTTL)
		l.nextTTL = 0
	}
}

func (l *holderLease) useTTL(ttl time.Duration) {
	if l.ttl != ttl {
		l.ttl = ttl
		l.listener.ttlChanged()
	}
}
