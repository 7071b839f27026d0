package raftlock

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	raftlockv1 "github.com/raftlock/raftlock/api/raftlock/v1"
)

// attachMessage returns the first request of a stream: Open, or later Resume.
//
// Open keeps its sequence number until it is answered. Resume gets a new one on each
// stream. An old Resume may still be answered, but that answer is about an attachment
// that no longer exists. So the old sequence is acknowledged, which means that we no
// longer want its answer.
func (s *Session) attachMessage() *message {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, l := range s.locks {
		s.freezeDeadline(l)
	}
	s.stream++
	s.renewed = 0
	s.phase, s.queue, s.named = phaseAttaching, nil, nil
	s.reach = raftlockv1.Reason_REASON_UNSPECIFIED // the agent reports it first, if not OK
	if !s.resume {
		if s.attachSeq == 0 {
			s.lastSeq++
			s.attachSeq = s.lastSeq
		}
		return s.withAcks(&message{Request: &raftlockv1.SessionRequest_Open{Open: &raftlockv1.Open{
			Session: s.id, Secret: s.secret, Seq: s.attachSeq, TtlNanos: uint64(s.cfg.ttl),
			LeaseOnExit: s.cfg.leaseOnExit, LongLists: true, ProcessKey: processKey()}}})
	}
	s.acks.add(s.attachSeq)
	s.lastSeq++
	s.attachSeq = s.lastSeq
	return s.withAcks(&message{Request: &raftlockv1.SessionRequest_Resume{Resume: &raftlockv1.Resume{
		Session: s.id, Secret: s.secret, Seq: s.attachSeq,
		TtlNanos: uint64(s.ttls.low()), DeadlineNanos: uint64(s.deadline), LongLists: true, ProcessKey: processKey()}}})
}

// handleAttached handles the answer to Open or Resume. The deadline in it moves the
// session's V, but not that of any hold. A hold may have been revoked in the meantime,
// and only Reconciled tells.
func (s *Session) handleAttached(a *raftlockv1.Attached, now time.Duration) error {
	if s.phase != phaseAttaching || a.GetSeq() != s.attachSeq {
		return nil
	}
	if a.GetReason() != raftlockv1.Reason_REASON_OK {
		return s.notAttached(a)
	}
	s.acks.add(s.attachSeq)
	s.attempt, s.downErr = 0, nil
	opening, first := !s.resume, !s.attachedOnce
	s.resume, s.attachedOnce = true, true
	s.streamBound = a.GetStreamBound()
	s.oldAgent = !a.GetLongLists() // every release that knows other locks has long lists too
	s.ttls.confirm(toDuration(a.GetTtlNanos()))
	if err := checkAgentClock(a, s.attachTime, now); err != nil {
		if !first {
			s.finishLocked(err)
			return err
		}
		s.refusal = err
	}
	s.deadline = max(s.deadline, s.safeDeadline(a.GetDeadlineNanos()))
	if first {
		close(s.opened)
	}
	if opening {
		s.sendAll()
		return nil
	}
	s.phase = phaseReconciling
	s.queue = s.reconcile(a.GetLongLists())
	signal(s.wakeSender)
	return nil
}

// checkAgentClock returns ErrClock unless the agent read its clock between the time when a request
// was sent and the time when the answer was received.
func checkAgentClock(a *raftlockv1.Attached, sent, received time.Duration) error {
	if clock := toDuration(a.GetClockNanos()); clock < sent || clock > received {
		return fmt.Errorf("%w: the agent's clock read %v, expected %v to %v", ErrClock, clock, sent, received)
	}
	return nil
}

// notAttached handles a refusal. If the reason may go away with time, the session tries
// again on a new stream. Any other reason ends the session.
func (s *Session) notAttached(a *raftlockv1.Attached) error {
	err := refused(a.GetReason(), a.GetDetail())
	switch a.GetReason() {
	case raftlockv1.Reason_REASON_EXISTS, raftlockv1.Reason_REASON_SUPERSEDED, raftlockv1.Reason_REASON_USED_UP:
		if !s.resume {
			// The session is ours, but it belongs to a stream or an agent that is gone.
			// So resume it.
			s.resume = true
			return err
		}
	case raftlockv1.Reason_REASON_NO_LEADER, raftlockv1.Reason_REASON_NO_QUORUM,
		raftlockv1.Reason_REASON_QUEUE_FULL, raftlockv1.Reason_REASON_RATE_LIMITED,
		raftlockv1.Reason_REASON_UNSPECIFIED:
		return err
	}
	s.finishLocked(err)
	return err
}

// listPartMax is how many entries of a long list one Reconcile has. The agent accepts
// messages of 4 MiB, and an entry can have 540 bytes.
const listPartMax = 4096

// reconcile makes the request that lists everything this session believes to have: its
// requests, waits and holds. The cluster gives up what is not listed, and that is how
// cancelled and lost ones end too. It does not touch sequences from next on, which belong
// to requests that are made later. A long list takes several messages, if the agent can read
// that.
func (s *Session) reconcile(longLists bool) (queue []outgoing) {
	var named []*raftlockv1.Belief
	for seq, r := range s.unanswered {
		b := &raftlockv1.Belief{Seq: seq}
		if r.acquire {
			b.Lock = r.lock.name
		}
		named = append(named, b)
	}
	for seq, l := range s.locks {
		if l.state != lockRequested {
			named = append(named, &raftlockv1.Belief{Seq: seq, Token: l.token, Lock: l.name})
		}
	}
	for seq, g := range s.giveBacks {
		if g.lock != "" {
			named = append(named, &raftlockv1.Belief{Seq: seq, Lock: g.lock})
		}
	}
	slices.SortFunc(named, func(a, b *raftlockv1.Belief) int { return cmp.Compare(a.Seq, b.Seq) })
	s.named = map[uint64]bool{}
	for _, b := range named {
		s.named[b.Seq] = false
	}
	next := s.lastSeq + 1
	add := func(r *raftlockv1.Reconcile) {
		queue = append(queue, outgoing{message: &message{Request: &raftlockv1.SessionRequest_Reconcile{Reconcile: r}}})
	}
	for longLists && len(named) > s.cfg.listPart {
		add(&raftlockv1.Reconcile{Next: next, Named: named[:s.cfg.listPart], More: true})
		named = named[s.cfg.listPart:]
	}
	add(&raftlockv1.Reconcile{Next: next, Named: named})
	return queue
}

// handleReconciled handles the answer to Reconcile: what the cluster has of the things
// that we named. If the answer does not mention one of them, the cluster does not have
// it. A long answer comes in several messages.
func (s *Session) handleReconciled(r *raftlockv1.Reconciled, now time.Duration) {
	if s.phase != phaseReconciling {
		return
	}
	for _, st := range r.GetStandings() {
		s.named[st.GetSeq()] = true
		s.updateLock(st, now)
	}
	for _, a := range r.GetAnswers() {
		s.handleAnswer(a, now)
	}
	if r.GetMore() {
		return
	}
	for seq, mentioned := range s.named {
		if l := s.locks[seq]; l != nil && !mentioned {
			s.notInCluster(l)
		}
	}
	for seq, g := range s.giveBacks {
		// If a lost hold was not named, the reconcile has released it. A cancel must
		// stay, because its acquire may still be on its way to the cluster.
		if _, named := s.named[seq]; g.token != 0 && !named {
			s.givenBack(seq)
		}
	}
	s.named = nil
	s.sendAll()
}

// notInCluster handles a hold or a wait that we named and the cluster did not mention.
func (s *Session) notInCluster(l *Lock) {
	switch l.state {
	case lockWaiting:
		s.failAcquire(l, refused(raftlockv1.Reason_REASON_NOT_WAITING, "the cluster does not know the wait"))
		s.startGiveBack(undo(l))
	case lockHeld:
		s.loseAndGiveBack(l, lostError(raftlockv1.Reason_REASON_NOT_HELD, "the cluster does not know the hold"))
	}
}

// sessionStream is the stream of a session. If the session ends with its stream
// (StreamBound), endingStream marks the locks as lost before it closes the stream. The
// order matters: once the stream is closed, somebody else may be granted the locks.
type sessionStream struct {
	Stream
	session *Session
}

func (st *sessionStream) Recv() (*raftlockv1.SessionResponse, error) {
	resp, err := st.Stream.Recv()
	if err != nil {
		st.session.streamClosing(err)
	}
	return resp, err
}

func (st *sessionStream) Send(msg *message) error {
	err := st.Stream.Send(msg)
	if err != nil {
		st.session.streamClosing(err)
	}
	return err
}

func (st *sessionStream) Close() error {
	st.session.streamClosing(errClosedHere)
	return st.Stream.Close()
}

var errClosedHere = errors.New("closed here")

// streamClosing ends the session if it cannot live without its stream.
func (s *Session) streamClosing(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.streamBound && !s.closing {
		s.finishLocked(fmt.Errorf("the connection to the agent closed, and this session cannot be resumed: %w", err))
	}
}
