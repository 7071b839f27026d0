package leader

import (
	"container/heap"
	"time"

	"github.com/raftlock/raftlock/consensus"
	"github.com/raftlock/raftlock/fsm"
	"github.com/raftlock/raftlock/fsm/command"
)

// A lock can stay taken for a minimum time, whatever becomes of its holder. The log has no clock,
// so the leader measures that time, and logs its end. A new leader goes on from what the ticks say.
// If the cluster version has no ticks, the leader logs each tenth of the time as it passes.

// tenthMin is the minimum interval between two Elapse entries for one hold. A minimum time of a few
// seconds is not worth ten entries.
const tenthMin = time.Second

// timedHold names a hold with a minimum time.
type timedHold struct {
	lock  string
	token uint64
}

// timed tracks the minimum time of one hold. since is its start on this leader's clock, backdated
// by the time that earlier leaders logged. logged is how many tenths are in the log.
type timed struct {
	hold   timedHold
	since  time.Duration
	least  time.Duration
	logged uint32
	ticked bool // ticks record its progress, so only its end is logged
}

// passed returns how many tenths of the minimum time are over.
func (t *timed) passed(now time.Duration) uint32 {
	return uint32(min(max(now-t.since, 0)/max(t.least/command.TenthsAll, 1), command.TenthsAll))
}

// next returns when the next entry is due.
func (t *timed) next() time.Duration {
	if t.ticked {
		return t.since + t.least
	}
	step := max(t.least/command.TenthsAll, tenthMin)
	return t.since + min(time.Duration(t.logged)*t.least/command.TenthsAll+step, t.least)
}

// timedHolds has the minimum times that the leader measures.
type timedHolds struct {
	all map[timedHold]*timed
	// due has the holds without an Elapse entry in flight, earliest first.
	due dueHeap
}

func newTimedHolds() timedHolds { return timedHolds{all: make(map[timedHold]*timed)} }

// dueHeap implements heap.Interface.
type dueHeap []*timed

func (h dueHeap) Len() int           { return len(h) }
func (h dueHeap) Less(i, j int) bool { return h[i].next() < h[j].next() }
func (h dueHeap) Swap(i, j int)      { h[i], h[j] = h[j], h[i] }
func (h *dueHeap) Push(t any)        { *h = append(*h, t.(*timed)) }

func (h *dueHeap) Pop() any {
	last := len(*h) - 1
	t := (*h)[last]
	(*h)[last] = nil
	*h = (*h)[:last]
	return t
}

// measure starts tracking a minimum time, of which passed tenths plus more have already elapsed.
// The caller holds mu.
func (l *Leader) measure(hold timedHold, least time.Duration, passed uint32, more time.Duration) {
	elapsed := time.Duration(passed) * least / command.TenthsAll
	t := &timed{hold: hold, since: l.clock() - elapsed - more, least: least, logged: passed, ticked: l.ticker.allowed}
	l.timed.all[hold] = t
	heap.Push(&l.timed.due, t)
}

// adoptTimed begins to measure all minimum times of the state. The caller holds mu.
func (l *Leader) adoptTimed(s *fsm.State) {
	s.Timed(func(t fsm.TimedHold) bool {
		l.measure(timedHold{t.Lock, t.Token}, time.Duration(t.LeastNanos), t.Tenths, time.Duration(t.MoreNanos))
		return true
	})
}

// logTimes proposes an entry for each minimum time whose next entry is due. It returns the time
// until the next one is due, capped at atMost.
func (l *Leader) logTimes(atMost time.Duration) time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := l.clock()
	for len(l.timed.due) > 0 {
		t := l.timed.due[0]
		if left := t.next() - now; left > 0 {
			return min(atMost, left)
		}
		if !l.proposeElapse(t, t.passed(now)) {
			return atMost // try again then
		}
		heap.Pop(&l.timed.due) // the answer puts it back: it needs mu, so it comes later
	}
	return atMost
}

// proposeElapse proposes to log how many tenths are over. If it returns false, it has to be
// tried again. The caller holds mu.
func (l *Leader) proposeElapse(t *timed, tenths uint32) bool {
	c := &command.Command{Kind: &command.Command_Elapse{Elapse: &command.Elapse{Lock: t.hold.lock, Token: t.hold.token, Tenths: tenths}}}
	return l.leadership.Propose(consensus.Proposal{Command: c, Vital: true, Done: func(r *command.Result, err error) {
		l.mu.Lock()
		defer l.mu.Unlock()
		if err == nil && (tenths >= command.TenthsAll || r.Code != command.Code_CODE_OK) {
			delete(l.timed.all, t.hold) // it is over, or the hold was taken away
			return
		}
		if err == nil {
			t.logged = tenths
		}
		heap.Push(&l.timed.due, t)
	}}) == nil
}

// keptFor returns for how long a lock without a holder stays taken. The caller holds mu.
func (l *Leader) keptFor(hold timedHold) time.Duration {
	if t := l.timed.all[hold]; t != nil {
		return max(t.since+t.least-l.clock(), 1)
	}
	return 1
}
