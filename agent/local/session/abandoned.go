package session

// A grant that nobody uses must be cancelled. If it ended in any other way, its lock would stay taken
// for the minimum time (design section 4, I9). The leader's queue may refuse the cancel and accept a
// later command, so the end of the session waits until the cancel is applied.

import (
	"slices"

	"github.com/raftlock/raftlock/fsm/command"
)

// mayHaveMinimumTime is also true for an acquire from before this agent's restart, whose terms are unknown.
func (e *entry) mayHaveMinimumTime() bool {
	return e.cmd == nil || command.TermsOf(e.cmd).GetLeastNanos() > 0
}

// unusedMayBeKept reports whether e is an acquire that may have a minimum time, and whose grant the
// application has not been told of.
func (e *entry) unusedMayBeKept() bool {
	return e.acquire && !e.reported() && !e.lost && e.mayHaveMinimumTime()
}

// usedMustBeKept reports whether e may have a minimum time, and this agent has reported its grant. A reconcile
// names it even if it is lost: the cluster takes an omitted hold for unused unless the application has
// acknowledged the grant, and a paused application has not.
func (e *entry) usedMustBeKept() bool {
	return e.grant == grantReported && e.mayHaveMinimumTime()
}

// abandon cancels an acquire whose answer nobody awaits.
func (s *session) abandon(seq uint64) {
	s.abandoned[seq] = struct{}{}
	s.undo(seq)
}

// abandonUnused cancels the acquires that the end of the session would leave behind as kept locks.
func (s *session) abandonUnused() {
	for _, seq := range s.sequences() {
		if s.entries[seq].unusedMayBeKept() {
			s.abandon(seq)
		}
	}
}

// mayEnd reports whether a retried command can end the session.
func (s *session) mayEnd(k repeatedKey) bool {
	return k.kind == repeatEnd || k.kind == repeatLeave && s.opener.exited
}

// cancelling reports whether a cancel is not applied yet, or a list of the application that may omit
// an acquire.
func (s *session) cancelling() bool {
	for k := range s.repeated {
		if k.kind == repeatCancel {
			return true
		}
	}
	return s.resync.unansweredList() != 0
}

// sendDeferredEnd sends the commands that have waited for cancels, once the last of these is applied.
func (s *session) sendDeferredEnd() {
	if s.endDeferred && !s.cancelling() {
		s.endDeferred = false
		s.sendRepeated(slices.DeleteFunc(s.repeatedKeys(), func(k repeatedKey) bool { return !s.mayEnd(k) }))
	}
}
