package leader

import (
	"math"
	"slices"
	"time"

	"github.com/raftlock/raftlock/agent/link/linkpb"
	"github.com/raftlock/raftlock/fsm"
	"github.com/raftlock/raftlock/fsm/command"
)

// queueRecord is what has happened to a lock since it has had waiters. Its size does not grow with their
// number, or with that of the holds that have ended.
type queueRecord struct {
	lock  string
	since time.Duration
	holds int                             // how many holds there are
	began map[fsm.RequestID]time.Duration // those of them that began after since
	ends  uint64                          // how many holds have ended, except in the entry that granted them
	// longest has each ended hold that no later one matches in length, oldest first. No other can
	// have taken the longest part of a wait.
	longest []timedHold
	// keeping is how many minimum times run without their holder. kept is for how long any has, up to keptAt.
	keeping      int
	kept, keptAt time.Duration
	present      presentHolds
}

// timedHold is a hold, with the times between which the record has seen it.
type timedHold struct {
	fsm.Change
	trace    *linkpb.Trace
	from, to time.Duration
}

// length is equal only for times within 6% of each other, so that longest has at most 16 holds for each doubling.
func (h *timedHold) length() uint32 { return math.Float32bits(float32(h.to-h.from)) >> 19 }

// presentHolds describes the holds that went on through one entry.
type presentHolds struct {
	index  uint64
	count  uint64
	oldest timedHold
}

// waitBeginning has a record's counters from when a wait began. The zero value is a wait that is older than the record.
type waitBeginning struct {
	seen     bool
	at, kept time.Duration
	ends     uint64
}

func newQueueRecord(s *fsm.State, lock string, now time.Duration) *queueRecord {
	q := &queueRecord{lock: lock, since: now, keptAt: now, began: make(map[fsm.RequestID]time.Duration)}
	info, _ := s.Peek().GetOne(lock, 0, "")
	if info.Holder.GetMode() != command.Mode_MODE_SHARED { // readers can be thousands, and have no minimum time
		for hold := range s.Holds(lock) {
			if hold.Kind == fsm.ChangeKept {
				q.keeping++
			}
		}
	}
	q.holds = int(info.Holders) - q.keeping
	return q
}

func endsHold(c *fsm.Change) bool {
	return c.Kind == fsm.ChangeKept || c.Kind == fsm.ChangeFreed && c.Session != fsm.ID{}
}

// note adds a change of the lock. trace is that of the change's hold.
func (q *queueRecord) note(c *fsm.Change, trace *linkpb.Trace, now time.Duration) {
	q.kept, q.keptAt = q.keptUntil(now), now
	switch {
	case c.Kind == fsm.ChangeTaken:
		q.began[c.Request()] = now
		q.holds++
	case endsHold(c):
		h := timedHold{*c, trace, max(q.began[c.Request()], q.since), now}
		for len(q.longest) > 0 && q.longest[len(q.longest)-1].length() <= h.length() {
			q.longest = q.longest[:len(q.longest)-1]
		}
		if q.longest = append(q.longest, h); h.from < now { // else it was in nobody's way, and may be the wait's own
			q.ends++
		}
		delete(q.began, c.Request())
		q.holds--
		if c.Kind == fsm.ChangeKept {
			q.keeping++
		}
	case c.Kind == fsm.ChangeFreed:
		q.keeping--
	}
}

func (q *queueRecord) keptUntil(now time.Duration) time.Duration {
	if q.keeping > 0 {
		return q.kept + now - q.keptAt
	}
	return q.kept
}

func (q *queueRecord) begin(now time.Duration) waitBeginning {
	return waitBeginning{seen: true, at: now, kept: q.keptUntil(now), ends: q.ends}
}

// presentAfter looks for the oldest hold once for each entry, however many waits that ends.
func (q *queueRecord) presentAfter(s *fsm.State, index uint64, now time.Duration) *presentHolds {
	p := &q.present
	if p.index == index {
		return p
	}
	*p = presentHolds{index: index, oldest: timedHold{from: now, to: now}}
	if older := q.holds - len(q.began); older > 0 && q.since < now {
		p.count, p.oldest.from = uint64(older), q.since
	}
	for _, from := range q.began {
		if from < now {
			p.count, p.oldest.from = p.count+1, min(p.oldest.from, from)
		}
	}
	if p.count == 0 {
		return p
	}
	for hold := range s.Holds(q.lock) {
		if hold.Kind != fsm.ChangeKept && max(q.began[hold.Request()], q.since) == p.oldest.from {
			p.oldest.Change = hold
			break
		}
	}
	return p
}

// account sums up a wait that ends now.
func (q *queueRecord) account(w waitBeginning, present *presentHolds, traces map[fsm.RequestID]*linkpb.Trace, now time.Duration) *linkpb.Account {
	since := max(w.at, q.since)
	out := &linkpb.Account{
		Holders: q.ends - w.ends + present.count, KeptNanos: uint64(q.keptUntil(now) - w.kept),
		SeenNanos: uint64(now - since), Partial: !w.seen,
	}
	var longest *timedHold
	consider := func(h *timedHold) {
		if part := h.to - max(h.from, since); part > time.Duration(out.HeldNanos) {
			longest, out.HeldNanos = h, uint64(part)
		}
	}
	for i := range slices.Backward(q.longest) {
		if consider(&q.longest[i]); q.longest[i].from <= since {
			break // the earlier ones have ended earlier
		}
	}
	present.oldest.trace = traces[present.oldest.Request()]
	if consider(&present.oldest); longest != nil {
		out.Holder, out.Identity, out.Pid, out.Command = fsm.HolderOf(longest.Change), longest.Identity, longest.PID, longest.Command
		out.Trace, out.Ended = longest.trace, howEnded(&longest.Change)
	}
	return out
}

// howEnded returns the word for linkpb.Account.Ended.
func howEnded(c *fsm.Change) string {
	switch {
	case c.Kind == fsm.ChangeTaken:
		return "still_held"
	case c.Revoked, c.Gone == command.Gone_GONE_REVOKED, c.Reason == command.EndReason_END_REASON_FORCED:
		return "revoked"
	case c.Reason == command.EndReason_END_REASON_EXITED:
		return "exited"
	case c.Reason == command.EndReason_END_REASON_CLOSED:
		return "closed"
	case c.Reason == command.EndReason_END_REASON_EXPIRED:
		return "expired"
	case c.Gone == command.Gone_GONE_LOST:
		return "lost"
	case c.Gone == command.Gone_GONE_RELEASED:
		return "released"
	}
	return "cancelled"
}
