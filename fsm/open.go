package fsm

import (
	"crypto/subtle"

	"github.com/raftlock/raftlock/fsm/command"
)

// This file has a client's session commands. Open creates a session, and Resume attaches it to an
// agent again. Both assign and return a new attachment number, which fences off commands from
// earlier connections. SetTTL changes how long the session lives without a heartbeat. End is in
// change.go, Join and Leave are in process.go.

// open makes a session and attaches it to the agent that the command names.
func (s *State) open(c *command.Command, o *command.Open) *command.Result {
	if existing := s.session(ID(c.Session)); existing != nil {
		return s.openAgain(existing, c, o)
	}
	if s.identities[o.Identity] >= command.SessionsMax {
		return refuseLimit(command.Limit_LIMIT_SESSIONS)
	}
	sess := &session{
		id:          ID(c.Session),
		secretHash:  [command.SecretHashBytes]byte(o.SecretHash),
		identity:    o.Identity,
		ttl:         o.TtlNanos,
		leaseOnExit: o.LeaseOnExit,
	}
	if o.Process != nil {
		opener := processOf(o.Process)
		opener.Opener = true
		sess.processes = []Process{opener}
	}
	s.attach(sess, o.Agent)
	s.addSession(sess)
	s.acknowledge(sess, c.AckMark, c.AckAbove)

	opened := sess.event(EventOpened)
	opened.TTLNanos = sess.ttl
	s.emit(opened)

	a := attachedAnswer(kindOpen, sess)
	if s.request(sess.id, c.Seq) != nil {
		// The command has acknowledged its own sequence number, so the answer need not be cached.
		return answerResult(sess, a)
	}
	return s.cacheAnswer(sess, c.Seq, a)
}

// openAgain answers an open of a session that exists already. A retry of the original open (same
// sequence number) gets the cached answer. Its attachment number may be outdated by a resume, which
// the agent detects. Any other open is refused.
func (s *State) openAgain(sess *session, c *command.Command, o *command.Open) *command.Result {
	if sess.plain != nil {
		return refuse(command.Code_CODE_EXISTS, "a plain lock uses this session id: generate another one")
	}
	if !sess.hasSecret(o.SecretHash) {
		return refuse(command.Code_CODE_WRONG_SECRET, "the session exists and has another secret")
	}
	first := s.request(sess.id, c.Seq)
	if first == nil || first.state != stateAnswered || first.details.answer.kind != kindOpen {
		return refuse(command.Code_CODE_EXISTS, "the session exists: resume it")
	}
	return answerResult(sess, first.details.answer)
}

// resume attaches a session to the agent that the command names. Commands with the previous
// attachment number have no effect from now on.
func (s *State) resume(c *command.Command, r *command.Resume) *command.Result {
	sess, refusal := s.sessionWithSecret(c, r.SecretHash)
	if refusal != nil {
		return refusal
	}
	// Only tests leave the process out: agents always name it.
	if r.Process != nil && !sess.openedBy(processOf(r.Process)) {
		return refuse(command.Code_CODE_WRONG_PROCESS, "only the process that opened a session can resume it: open a new one")
	}
	sess = s.editable(sess)
	s.acknowledge(sess, c.AckMark, c.AckAbove)
	if again := s.answerRepeated(sess, c.Seq, kindResume); again != nil {
		return sess.withProcesses(again)
	}
	// Resume has a higher limit than AnswersMax, because a client that has reached AnswersMax must
	// resume before it can fetch and acknowledge the answers.
	if refusal := refuseIfFull(sess, command.AnswersResumeMax); refusal != nil {
		return refusal
	}
	formerAttachment, formerIncarnation := sess.attachment, sess.incarnation
	s.attach(sess, r.Agent)

	resumed := sess.event(EventResumed)
	resumed.TTLNanos = sess.ttl
	resumed.WasAttachment, resumed.WasIncarnation = formerAttachment, formerIncarnation
	s.emit(resumed)

	return sess.withProcesses(s.cacheAnswer(sess, c.Seq, attachedAnswer(kindResume, sess)))
}

// setTTL changes the TTL of a session. Its caller has made sess editable, and has recorded the
// command's acknowledgements.
func (s *State) setTTL(sess *session, seq uint64, t *command.SetTTL) *command.Result {
	if again := s.answerRepeated(sess, seq, kindSetTTL); again != nil {
		return again
	}
	if refusal := refuseIfFull(sess, command.AnswersMax); refusal != nil {
		return refusal
	}
	sess.ttl = t.TtlNanos

	changed := sess.event(EventTTL)
	changed.TTLNanos = sess.ttl
	s.emit(changed)

	return s.cacheAnswer(sess, seq, answer{kind: kindSetTTL, code: command.Code_CODE_OK})
}

// attach binds a session to an agent under a new attachment number. The counter is cluster-wide, so
// no number is reused, even if a session is ended and reopened with the same id.
func (s *State) attach(sess *session, agent *command.Agent) {
	s.attachments++
	sess.attachment, sess.incarnation, sess.agent = s.attachments, agent.Incarnation, agent.Name
}

// attachedAnswer returns the answer to an open or a resume, with the session's attachment number.
func attachedAnswer(kind requestKind, sess *session) answer {
	return answer{
		kind: kind, code: command.Code_CODE_OK,
		attachment: sess.attachment, incarnation: sess.incarnation,
	}
}

// sessionWithSecret returns the session that a command names, if the command has the
// right secret. Otherwise it returns a refusal. Plain sessions have no secret.
func (s *State) sessionWithSecret(c *command.Command, secretHash []byte) (*session, *command.Result) {
	sess := s.session(ID(c.Session))
	if sess == nil || sess.plain != nil {
		return nil, refuse(command.Code_CODE_NO_SESSION, "no such session: open a new one")
	}
	if !sess.hasSecret(secretHash) {
		return nil, refuse(command.Code_CODE_WRONG_SECRET, "the secret is not the one the session was opened with")
	}
	return sess, nil
}

func (sess *session) hasSecret(hash []byte) bool {
	return subtle.ConstantTimeCompare(sess.secretHash[:], hash) == 1
}
