package fsm

import (
	"slices"

	"github.com/raftlock/raftlock/fsm/command"
)

// The state counts its size, so that a leader can refuse commands before the disks are full. No
// result of Apply depends on it.

// These are upper limits for the numbers and lengths in a record of a snapshot, in bytes.
const (
	sessionBytes = 104
	processBytes = 48
	requestBytes = 56
	extrasBytes  = 48
	stringBytes  = 2
)

// Bytes returns the size of a snapshot of the state, or somewhat more.
func (s *State) Bytes() int64 { return s.bytes }

func (sess *session) bytes() int64 {
	n := sessionBytes + len(sess.agent) + len(sess.identity)
	if sess.program != "" {
		n += stringBytes + len(sess.program)
	}
	for _, p := range sess.processes {
		n += processBytes + len(p.BootID)
	}
	if sess.plain != nil {
		n += len(sess.plain.owner) + len(sess.plain.lock)
		if sess.plain.acquire != (acquireID{}) {
			n += command.AcquireIDBytes
		}
	}
	return int64(n)
}

func (req *request) bytes() int64 {
	n := requestBytes + len(req.lock) + metadataBytes(req.metadata())
	for _, id := range req.requestIDs() {
		n += stringBytes + len(id)
	}
	if ex := req.ex; ex != nil {
		n += extrasBytes + len(ex.by) + len(ex.reason) + len(ex.owner) + len(ex.agent)
	}
	return int64(n)
}

func metadataBytes(metadata []pair) (n int) {
	for _, p := range metadata {
		n += 2*stringBytes + len(p.key) + len(p.value)
	}
	return n
}

// Adds reports whether c, which must be valid, would add a session, a hold, a wait or a text to the state. A repeated
// command adds nothing. Nor does one that a holder needs to keep its lock or to give it back,
// although the state may remember its answer.
func (s *State) Adds(c *command.Command) bool {
	switch {
	case c.GetOpen() != nil:
		return s.session(ID(c.Session)) == nil
	case c.GetSetProgram() != nil:
		sess := s.session(ID(c.Session))
		return refuseUnlessAttached(sess, c) == nil && sess.program == ""
	case command.AcquireOf(c) != nil:
		sess := s.session(ID(c.Session))
		return refuseUnlessAttached(sess, c) == nil && c.Seq > sess.ackMark && s.request(sess.id, c.Seq) == nil
	case command.PlainAcquireOf(c) != nil:
		p := command.PlainAcquireOf(c)
		sess := s.session(PlainID(p.Owner, p.Lock))
		if sess == nil || sess.plain == nil {
			return true
		}
		return s.version < command.VersionSafeDefaults && sess.holds == 0 && s.plainWait(sess, p.RequestId) == nil
	case c.GetReclaim() != nil:
		return c.GetReclaim().How == command.Reclaim_HOW_ASK
	case c.GetDescribe() != nil:
		hold := s.request(ID(c.Session), c.GetDescribe().Hold)
		return hold != nil && metadataBytes(pairsOf(c.GetDescribe().Metadata)) > metadataBytes(hold.metadata())
	}
	return false
}

// AddsRequestID reports whether c is a plain acquire by the lock's holder, with a request id that the
// hold does not have yet.
func (s *State) AddsRequestID(c *command.Command) bool {
	p := command.PlainAcquireOf(c)
	if p.GetRequestId() == "" {
		return false
	}
	sess := s.session(PlainID(p.Owner, p.Lock))
	if sess == nil || sess.plain == nil || sess.holds == 0 {
		return false
	}
	hold := s.plainHold(sess)
	return !hold.uncancellable && !slices.Contains(hold.requestIDs(), p.RequestId)
}
