package leader

import (
	"sync"

	"github.com/raftlock/raftlock/agent/cluster/query"
	"github.com/raftlock/raftlock/link"
	"github.com/raftlock/raftlock/link/linkpb"
)

// readsMax limits the reads that one link may have in flight. Reads that serve releases and
// renewals have a limit of their own, of the same size.
const readsMax = 256

// answerQuery starts a read in the background, because confirming the leadership takes a network
// round trip. If too many reads are in flight, it refuses at once. It returns false if the
// leadership has ended.
func (d *downlink) answerQuery(q *linkpb.Query) bool {
	slots := d.slotsFor(q)
	select {
	case slots <- struct{}{}:
	default:
		d.Send(queryFrame(&linkpb.QueryAnswer{Id: q.Id, Detail: "too many concurrent reads"}))
		return true
	}
	if q.GetGet() != nil && !q.Stale {
		d.gets <- q // never blocks: gets has room for all read slots
		return true
	}
	l := d.leader
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed {
		return false
	}
	l.running.Go(func() {
		defer func() { <-slots }()
		if w := q.GetWatch(); w != nil {
			d.Send(queryFrame(&linkpb.QueryAnswer{Id: q.Id, Ok: true, Changes: l.changes.Answer(d.ctx, w)}))
			return
		}
		d.Send(queryFrame(l.read(q)))
	})
	return true
}

// read answers a read of locks or sessions.
func (l *Leader) read(q *linkpb.Query) *linkpb.QueryAnswer {
	a := query.Answer(l.ctx, l.replica, q)
	l.annotate(a)
	return a
}

// readConfirmed is read without the confirmation of the leadership.
func (l *Leader) readConfirmed(q *linkpb.Query) *linkpb.QueryAnswer {
	a := query.From(l.replica.StaleView(), q)
	l.annotate(a)
	return a
}

// slotsFor returns the semaphore that limits this kind of read.
func (d *downlink) slotsFor(q *linkpb.Query) chan struct{} {
	switch {
	case q.GetWatch().GetAfter() != nil: // only a watch with a position is a long poll
		return d.watches
	case q.Upkeep:
		return d.upkeep
	}
	return d.reads
}

// answerGets answers linearizable reads of single locks in batches. A batch shares one leadership
// confirmation, one view of the state, and one message. If the voters are far apart, a batch does
// not wait for the one before it.
func (d *downlink) answerGets() {
	var batches sync.WaitGroup // the read slots limit their number
	defer batches.Wait()
	for {
		var batch []*linkpb.Query
		select {
		case q := <-d.gets:
			batch = append(batch, q)
		case <-d.Done():
			return
		}
		for len(d.gets) > 0 {
			batch = append(batch, <-d.gets)
		}
		if d.leader.leadership.Far() {
			batches.Go(func() { d.answerBatch(batch) })
		} else {
			d.answerBatch(batch)
		}
	}
}

func (d *downlink) answerBatch(batch []*linkpb.Query) {
	answers := query.AnswerAll(d.leader.ctx, d.leader.replica, batch)
	d.leader.annotate(answers...)
	frames := make([]*link.Down, len(answers))
	for i, a := range answers {
		frames[i] = queryFrame(a)
		<-d.slotsFor(batch[i])
	}
	d.SendAll(frames)
}

func queryFrame(a *linkpb.QueryAnswer) *link.Down {
	return &link.Down{Frame: &linkpb.Down_Query{Query: a}}
}
