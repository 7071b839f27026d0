package session

// Acquires wait here until the link's window has room for them (design section 7). All other requests overtake them.

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/raftlock/raftlock/fsm/command"
	"github.com/raftlock/raftlock/link/linkpb"
	"github.com/raftlock/raftlock/telemetry/measure"
)

// unsent is an acquire in the backlog.
type unsent struct {
	s *session
	e *entry
}

// Backlog returns how many acquires wait in this agent, because the leader is busy.
func (h *Host) Backlog() int {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.up == nil {
		return 0
	}
	return h.up.backlog.Len()
}

// sendAcquire sends an acquire now, or when its turn comes.
func (s *session) sendAcquire(e *entry) {
	switch up := s.host.up; {
	case e.place != nil:
	case s.parked != nil:
		s.parked[e.seq] = struct{}{}
	case up.backlog.Len() == 0 && up.window.HasRoom():
		s.sendNow(e)
	default:
		e.place = up.backlog.Push(e.lock, unsent{s, e})
		s.inBacklog++
	}
}

// leaveBacklog removes e from the backlog, if it is there.
func (s *session) leaveBacklog(e *entry) {
	if e.place != nil {
		s.host.up.backlog.Remove(e.place)
		e.place = nil
		s.inBacklog--
	}
}

func (h *Host) popBacklog() unsent {
	next := h.up.backlog.Pop(unsent.mayOvertake)
	next.e.place = nil
	next.s.inBacklog--
	return next
}

// sendBacklog sends acquires while the window has room.
func (h *Host) sendBacklog() {
	for h.up.backlog.Len() > 0 && h.up.window.HasRoom() {
		switch next := h.popBacklog(); {
		case next.s.attaching != nil: // attachAnswered sends it
		case next.s.parked != nil:
			next.s.parked[next.e.seq] = struct{}{}
		default:
			next.s.sendNow(next.e)
		}
	}
}

// dropBacklog empties the backlog of a link that has ended. The reconciles on the next link find its acquires.
func (h *Host) dropBacklog() {
	for h.up != nil && h.up.backlog.Len() > 0 {
		h.popBacklog().s.park()
	}
}

// park holds back all acquires of s until its next reconcile is answered, so that they do not overtake one that
// waits for it.
func (s *session) park() {
	s.retry = true
	if s.parked == nil {
		s.parked = make(map[uint64]struct{})
	}
}

// retryPause is the time between two pairs of early ticks while the leader's queue is full.
const retryPause = 100 * time.Millisecond

// retrySoon asks for a tick now and one after retryPause, if acquires of s are parked. A large session waits for
// the usual tick, because its reconcile would add much to the leader's load.
func (s *session) retrySoon() {
	if h := s.host; s.parked != nil && len(s.entries) <= command.PageNamedMax && h.now >= h.retryAt {
		h.retryAt = h.now + retryPause
		h.cfg.Wake()
	}
}

// unpark sends the acquires that park has held back.
func (s *session) unpark() {
	parked := s.parked
	s.parked = nil
	for _, seq := range slices.Sorted(maps.Keys(parked)) {
		if e := s.entries[seq]; e != nil && e.sentOn != s.host.up {
			s.sendRequest(e)
		}
	}
}

// An acquire that is overtaken holds its session's low-water mark back, and the cluster keeps only so many answers
// and acknowledgements above the mark. Acquires stop overtaking well before these limits.
const (
	unacknowledgedToOvertake = command.AnswersMax * 5 / 8
	unacknowledgedToFlush    = command.AnswersMax * 7 / 8
	acknowledgedToOvertake   = command.SinglesMax * 3 / 4
	// oldSDKAcksMax is how many selective acknowledgements every released SDK can send.
	oldSDKAcksMax = 1024
)

// unacknowledged returns for how many requests of s the cluster may have to keep an answer.
func (s *session) unacknowledged() int64 {
	return int64(s.next-1-s.acks.mark) - int64(len(s.acks.above)+s.inBacklog+len(s.parked))
}

// mayOvertake reports whether the acquire may overtake older ones.
func (u unsent) mayOvertake() bool {
	s := u.s
	if u.e.mayHaveMinimumTime() && u.e.seq-s.acks.mark > oldSDKAcksMax {
		return false // a hold that cannot be acknowledged may lose its minimum time (I9)
	}
	return s.unacknowledged() < unacknowledgedToOvertake && len(s.acks.above) < acknowledgedToOvertake
}

// sendBacklogIfNearAnswersMax is called before a request overtakes the backlog. If the answers to such requests could
// make the cluster refuse the acquires of s there, it sends these first, without regard to the window.
func (s *session) sendBacklogIfNearAnswersMax() {
	if s.inBacklog == 0 || s.unacknowledged() < unacknowledgedToFlush {
		return
	}
	var waiting []*entry
	for _, e := range s.entries {
		if e.place != nil {
			waiting = append(waiting, e)
		}
	}
	slices.SortFunc(waiting, func(a, b *entry) int { return cmp.Compare(a.seq, b.seq) })
	for _, e := range waiting {
		s.leaveBacklog(e)
		s.sendNow(e)
	}
}

// acquireAnswered tells the window of an answer that came after took.
func (up *linkState) acquireAnswered(f *linkpb.Proposed, took time.Duration) {
	if len(f.Result.GetStandings()) == 0 {
		up.window.Refused()
		return
	}
	up.window.Committed(took, up.backlog.Len() > 0)
}

// gaveUp notes that the application has cancelled e.
func (s *session) gaveUp(e *entry) {
	if up := s.host.up; up != nil && e.acquire && !e.answered {
		up.backlog.GaveUp()
		up.window.GaveUp(s.host.now - e.measured.asked)
	}
}

// cancelUnsent ends an acquire without a command, and returns true, if no agent has ever sent it.
func (s *session) cancelUnsent(e *entry) bool {
	maybeSentEarlier := e.seq < s.newFrom
	if !e.acquire || e.sent > 0 || maybeSentEarlier || len(s.acks.neverSent) >= s.entriesMax() {
		return false
	}
	s.meter.ended(e, measure.Released, measure.Cancelled)
	s.forgetRequest(e.seq)
	s.acks.neverSent[e.seq] = struct{}{}
	s.sendAnswer(s.cancelled(e.seq))
	return true
}
