package fsm

import (
	"encoding/binary"

	"github.com/raftlock/raftlock/fsm/command"
)

// session owns holds and waits, which end with it. Views share the struct, so call State.editable
// before changing it.
type session struct {
	id          ID
	attachment  uint64
	incarnation uint64
	agent       string
	ttl         uint64
	identity    string
	program     string // the name of the client's program, or ""
	secretHash  [command.SecretHashBytes]byte
	leaseOnExit bool
	// processes is always replaced by a new slice and never changed in place, because
	// views share it.
	processes []Process
	// ackMark is the cumulative acknowledgement: the client has acknowledged every sequence number
	// up to and including it.
	ackMark uint64
	plain   *plain
	// renewedAt is the tick counter when a plain session was opened or last renewed.
	renewedAt uint64

	// Counters of the session's requests. answers counts unacknowledged answers (stateGone and
	// stateAnswered). ackedAbove counts the selectively acknowledged sequence numbers above
	// ackMark.
	waits, holds, answers, ackedAbove uint32

	// These fields are local bookkeeping, and are not replicated. hash is the session's part of
	// State.sum. While epoch equals State.epoch, no view shows the session, so it may be changed in
	// place. dirty and deleted say that the current log entry changed or ended the session.
	hash    uint64
	epoch   uint64
	dirty   bool
	deleted bool
}

// plain has the additional fields of a plain session. owner and lock identify the session. lastSeq
// is the last sequence number assigned to a wait or hold.
type plain struct {
	owner, lock string
	lastSeq     uint64
	// acquire is zero if the session is from before cluster version 5, or an older agent has opened it.
	acquire acquireID
}

func sessionLess(a, b *session) bool { return idLess(&a.id, &b.id) }

// idLess orders ids as bytes.Compare does, but faster.
func idLess(a, b *ID) bool {
	if x, y := binary.BigEndian.Uint64(a[:]), binary.BigEndian.Uint64(b[:]); x != y {
		return x < y
	}
	return binary.BigEndian.Uint64(a[8:]) < binary.BigEndian.Uint64(b[8:])
}

func (sess *session) waitsAndHolds() uint32 { return sess.waits + sess.holds }

// event returns an event of this kind about the session.
func (sess *session) event(kind EventKind) Event {
	return Event{Kind: kind, Session: sess.id, Attachment: sess.attachment, Incarnation: sess.incarnation}
}

// eventAbout returns an event of this kind about a hold of the session.
func (sess *session) eventAbout(kind EventKind, hold *request) Event {
	e := sess.event(kind)
	e.Seq, e.Token, e.Lock = hold.seq, hold.token, hold.lock
	e.Mode, e.Permit = command.Mode(hold.mode()), hold.extras().number
	return e
}

// SessionInfo describes one session. Callers must not change its slices.
type SessionInfo struct {
	ID          ID
	Attachment  uint64
	Incarnation uint64
	Agent       string
	Identity    string
	Program     string
	TTLNanos    uint64
	SecretHash  [command.SecretHashBytes]byte
	LeaseOnExit bool
	Processes   []Process
	// Plain is true for the implicit session behind Owner's plain requests for Lock. It is attached
	// to no agent.
	Plain bool
	Owner string
	Lock  string
	// Mark is the cumulative acknowledgement: all sequence numbers up to it are acknowledged.
	Mark uint64
	// Holds, Waits and Answers count the session's holds, waits and unacknowledged answers.
	Holds, Waits, Answers int
}

// owner returns the owner name to display: the caller's chosen name for a plain session, otherwise
// the identity that the agent reported.
func (sess *session) owner() string {
	if sess.plain != nil {
		return sess.plain.owner
	}
	return sess.identity
}

func (sess *session) info() SessionInfo {
	i := SessionInfo{
		ID: sess.id, Attachment: sess.attachment, Incarnation: sess.incarnation, Agent: sess.agent,
		Identity: sess.identity, Program: sess.program, TTLNanos: sess.ttl, SecretHash: sess.secretHash,
		LeaseOnExit: sess.leaseOnExit, Processes: sess.processes, Mark: sess.ackMark,
		Holds: int(sess.holds), Waits: int(sess.waits), Answers: int(sess.answers),
	}
	if sess.plain != nil {
		i.Plain, i.Owner, i.Lock = true, sess.plain.owner, sess.plain.lock
	}
	return i
}
