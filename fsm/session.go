package fsm

import (
	"encoding/binary"

	"github.com/raftlock/raftlock/fsm/command"
)

// session is the unit of liveness: its holds and waits end with it. Views share the
// struct, so call State.editable before you change one.
type session struct {
	id          ID
	attachment  uint64
	incarnation uint64
	agent       string
	ttl         uint64
	identity    string
	secretHash  [command.SecretHashBytes]byte
	leaseOnExit bool
	// processes is always replaced by a new slice and never changed in place, because
	// views share it.
	processes []Process
	// ackMark: every sequence up to and including it is acknowledged.
	ackMark uint64
	plain   *plain
	// renewedAt is the tick counter when a plain session was opened or last renewed.
	renewedAt uint64

	// The numbers of the session's requests. answers counts gone acquires and cached
	// answers. ackedAbove counts the acknowledged sequences above ackMark: requests in
	// stateAcked, and waits and holds with the acked flag.
	waits, holds, answers, ackedAbove uint32

	// These fields are not part of the state. hash is the session's part of State.sum.
	// While epoch equals State.epoch, no view shows the session, so it may be changed
	// in place. dirty and deleted say that the current log entry changed or ended the
	// session.
	hash    uint64
	epoch   uint64
	dirty   bool
	deleted bool
}

// plain has the additional fields of a plain session. The session is named by owner and
// lock. lastSeq is the last sequence that was given to one of its waits and holds.
type plain struct {
	owner, lock string
	lastSeq     uint64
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
	TTLNanos    uint64
	SecretHash  [command.SecretHashBytes]byte
	LeaseOnExit bool
	Processes   []Process
	// Plain: this is the session that plain requests of Owner for Lock use. It has no
	// attachment.
	Plain bool
	Owner string
	Lock  string
	// Mark is the low-water mark: every sequence up to it is acknowledged.
	Mark uint64
	// Holds and Waits count its holds and waits. Answers counts the answers that its
	// client has not acknowledged yet.
	Holds, Waits, Answers int
}

// owner returns the name of the session's owner, as people see it. For a plain session
// the caller chose this name. For any other session it is the identity that the agent
// reported.
func (sess *session) owner() string {
	if sess.plain != nil {
		return sess.plain.owner
	}
	return sess.identity
}

func (sess *session) info() SessionInfo {
	i := SessionInfo{
		ID: sess.id, Attachment: sess.attachment, Incarnation: sess.incarnation, Agent: sess.agent,
		Identity: sess.identity, TTLNanos: sess.ttl, SecretHash: sess.secretHash,
		LeaseOnExit: sess.leaseOnExit, Processes: sess.processes, Mark: sess.ackMark,
		Holds: int(sess.holds), Waits: int(sess.waits), Answers: int(sess.answers),
	}
	if sess.plain != nil {
		i.Plain, i.Owner, i.Lock = true, sess.plain.owner, sess.plain.lock
	}
	return i
}
