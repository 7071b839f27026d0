package fsm

import (
	"github.com/raftlock/raftlock/fsm/command"
)

func (s *State) establish(term uint64, e *command.Establish) *command.Result {
	if s.clusterID != "" && s.clusterID != e.ClusterId {
		return refuse(command.Code_CODE_WRONG_CLUSTER, "the log belongs to cluster "+s.clusterID)
	}
	s.clusterID, s.term = e.ClusterId, term
	return ok()
}

// jumpTokens raises the token counter by a large step. A recovery can lose the tail of the log, and
// tokens issued in the lost entries must not be issued again (invariant I2).
//
// The attachment counter jumps too. Otherwise a delayed command with an attachment number from the
// lost entries could match a newly issued number.
//
// All plain leases count as renewed, even if the jump is refused, because their renewals may have
// been lost too.
func (s *State) jumpTokens(j *command.JumpTokens) *command.Result {
	s.renewAll()
	const secondsMax = command.TokenLimit >> 21
	next := s.token + command.TokenJump
	if j.UnixSeconds < secondsMax {
		next = max(next, j.UnixSeconds<<21)
	}
	if j.UnixSeconds >= secondsMax || next > command.TokenJumpMax {
		return refuse(command.Code_CODE_INVALID, "unix_seconds: the jump would raise the token counter too close to its limit of 2^53")
	}
	s.token = next
	s.attachments = max(s.attachments+command.TokenJump, j.UnixSeconds<<21)
	return ok()
}

// raiseTokens is a jump whose end the leader has chosen. It has the other effects of jumpTokens, and
// lowers nothing.
func (s *State) raiseTokens(r *command.RaiseTokens) *command.Result {
	s.renewAll()
	s.raisedFrom = s.token
	s.token, s.attachments = max(s.token, r.To), max(s.attachments, r.To)
	s.leadSeconds = max(s.leadSeconds, r.LeadSeconds)
	return ok()
}

// setVersion accepts any higher cluster version, even one that this binary does not know, so that
// replicas of different releases reach the same state. The proposer checks that the version is
// safe.
func (s *State) setVersion(v *command.SetVersion) *command.Result {
	s.version = max(s.version, v.Version)
	return ok()
}

// setVoters only records the target number of voters. The leader then adds or removes voters one at
// a time.
func (s *State) setVoters(v *command.SetVoters) *command.Result {
	s.voters = v.Voters
	return ok()
}

// revoke is the older form of reclaim, from cluster version 1. It names no session, and gives no
// reason.
func (s *State) revoke(r *command.Revoke) *command.Result {
	how := command.Reclaim_HOW_REVOKE
	if r.Now {
		how = command.Reclaim_HOW_NOW
	}
	return s.reclaim(&command.Reclaim{Lock: r.Lock, Token: r.Token, How: how})
}

// reclaim asks the holders of a lock to give it up, marks their holds as revoked, or takes the lock
// away from them at once. Holder and Token, if set, select only the holds with that session and
// token. Until selects only holds whose token is not higher.
func (s *State) reclaim(r *command.Reclaim) *command.Result {
	if s.lock(r.Lock).free() {
		return refuse(command.Code_CODE_NOT_FOUND, "nobody holds the lock")
	}
	var named []*request
	for hold := range s.holds(s.lock(r.Lock)) {
		if (r.Token == 0 || hold.isNamedBy(r.Token)) && (r.Until == 0 || hold.token <= r.Until) && (len(r.Holder) == 0 || hold.session == ID(r.Holder)) {
			named = append(named, hold)
		}
	}
	if len(named) == 0 {
		return refuse(command.Code_CODE_STALE_TOKEN, detailStaleToken)
	}
	result := ok()
	for i, hold := range named {
		if hold = s.reclaimOne(hold, r); hold != nil && i == 0 {
			result = standingResult(s.standing(hold))
		}
	}
	s.passOn(r.Lock)
	return result
}

// reclaimOne applies a reclaim to one hold. It returns the updated hold, or nil if the hold has
// ended or has no holder. The caller must then call passOn to grant the lock to waiters.
func (s *State) reclaimOne(hold *request, r *command.Reclaim) *request {
	if hold.state == stateKept {
		if r.How != command.Reclaim_HOW_ASK {
			s.endKept(hold)
			s.emitUntimed(hold)
		}
		return nil
	}
	sess := s.editable(s.session(hold.session))
	switch {
	case r.How == command.Reclaim_HOW_NOW:
		s.emitGone(sess, hold, command.Gone_GONE_REVOKED)
		s.end(sess, hold, command.Gone_GONE_REVOKED, command.EndReason_END_REASON_FORCED)
		return nil
	case hold.revoked:
		return hold
	}
	kind, change, revoke := EventAsked, ChangeAsked, r.How == command.Reclaim_HOW_REVOKE
	asked := hold.withExtras(func(ex *extras) {
		ex.asked, ex.by, ex.reason = ex.asked || !revoke, r.By, r.Reason
	})
	if revoke {
		kind, change, asked.revoked = EventRevoked, ChangeRevoked, true
		s.revoked++
	}
	s.putRequest(asked)
	s.changed(change, sess, asked)
	e := sess.eventAbout(kind, asked)
	e.By, e.Text = r.By, r.Reason
	if revoke {
		e.TTLNanos = sess.ttl
	}
	s.emit(e)
	return asked
}
