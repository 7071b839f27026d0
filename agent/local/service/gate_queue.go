package service

import (
	"container/list"
	"time"

	"github.com/raftlock/raftlock/internal/backlog"
)

// connectionQueue has the requests of one connection that wait at a gate. Under overload, the oldest would
// begin just before its deadline, and the leader would work only for callers that have left. So a request
// with too little time left lets the others go first. Package backlog does the like for callers that cancel.
type connectionQueue struct {
	inTime backlog.Queue[*ticket]
	late   list.List     // oldest first
	turn   *list.Element // in gate.turns
}

// queued is where a ticket is in its connectionQueue. At most one field is set.
type queued struct {
	inTime *backlog.Place[*ticket]
	late   *list.Element
}

func (q *connectionQueue) empty() bool { return q.inTime.Len()+q.late.Len() == 0 }

func (q *connectionQueue) push(t *ticket) { t.queued = queued{inTime: q.inTime.Push(t.lock, t)} }

// pop removes the next request that has the needed time left or, if there is none, the newest.
func (q *connectionQueue) pop(needed time.Duration) *ticket {
	if oldest := q.late.Front(); oldest != nil {
		if t := oldest.Value.(*ticket); time.Until(t.deadline) >= needed { // less is needed than before
			q.remove(t)
			return t
		}
	}
	for q.inTime.Len() > 0 {
		t := q.inTime.Pop(nil)
		if t.deadline.IsZero() || time.Until(t.deadline) >= needed {
			t.queued = queued{}
			return t
		}
		t.queued = queued{late: q.late.PushBack(t)}
	}
	t := q.late.Back().Value.(*ticket)
	q.remove(t)
	return t
}

func (q *connectionQueue) remove(t *ticket) {
	if t.queued.late != nil {
		q.late.Remove(t.queued.late)
	} else {
		q.inTime.Remove(t.queued.inTime)
	}
	t.queued = queued{}
}
