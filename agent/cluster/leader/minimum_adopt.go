package leader

import (
	"time"

	"github.com/raftlock/raftlock/agent/link/linkpb"
	"github.com/raftlock/raftlock/fsm"
)

// A new leader adopts the minimum times of its predecessors page by page, while it already serves: a
// timer that starts late only keeps its lock a little longer. Each page is read from the current state,
// so it has no time that has ended or changed since the election.

// adoptPage is how many locks are looked at in one step, during which no entry is applied.
const adoptPage = 1024

// adoptMinimums adopts the next page, or the first. The caller holds mu.
func (l *Leader) adoptMinimums(s *fsm.State) {
	page, next := s.TimedFrom(l.minimums.unadopted, adoptPage)
	l.measureUnknown(page)
	l.minimums.unadopted = next
}

// measureUnknown starts the timers that do not run yet. One that runs is more exact than the log's
// ticks. The caller holds mu.
func (l *Leader) measureUnknown(holds []fsm.TimedHold) {
	for _, t := range holds {
		if l.minimums.all[holdKey{t.Lock, t.Token}] == nil {
			l.measure(t)
		}
	}
}

// continueAdopting adopts another page, if one is left. It returns the time until its next call, capped at
// atMost.
func (l *Leader) continueAdopting(atMost time.Duration) time.Duration {
	if !l.adopting() {
		return atMost
	}
	l.replica.Inspect(func(s *fsm.State) {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.adoptMinimums(s)
	})
	return min(atMost, sweepPause)
}

// adoptRead adopts the locks in these answers out of turn, because a read tells the time that is left.
func (l *Leader) adoptRead(answers []*linkpb.QueryAnswer) {
	if !l.adopting() {
		return
	}
	l.replica.Inspect(func(s *fsm.State) {
		l.mu.Lock()
		defer l.mu.Unlock()
		for _, a := range answers {
			for _, lock := range a.Locks {
				holds, _ := s.TimedFrom(lock.Lock, 1)
				l.measureUnknown(holds)
			}
		}
	})
}

func (l *Leader) adopting() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.minimums.unadopted != ""
}
