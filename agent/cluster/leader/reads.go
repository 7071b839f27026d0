package leader

import (
	"github.com/raftlock/raftlock/agent/cluster/query"
	"github.com/raftlock/raftlock/agent/link"
	"github.com/raftlock/raftlock/agent/link/linkpb"
	"github.com/raftlock/raftlock/consensus"
)

// readsMax limits the reads that one link may have in flight. Reads with Upkeep set have limits
// of their own, of the same size.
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
		gets := d.gets
		if q.Upkeep {
			gets = d.upkeepGets
		}
		// The reads of one message arrived together. If each joined by itself, the first could start a round without the rest.
		if d.confirmation == (consensus.Confirmation{}) {
			d.confirmation = d.leader.leadership.BeginConfirm()
		}
		gets <- &pendingGet{q, d.confirmation} // never blocks: it has room for all its slots
		return true
	}
	l := d.leader
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed {
		return false
	}
	l.running.Go(func() {
		if w := q.GetWatch(); w != nil {
			defer func() { <-slots }()
			d.Send(queryFrame(&linkpb.QueryAnswer{Id: q.Id, Ok: true, Changes: l.changes.Answer(d.ctx, w)}))
			return
		}
		d.sendAnswers([]*linkpb.Query{q}, []*linkpb.QueryAnswer{l.read(q)})
	})
	return true
}

// read answers a read of locks or sessions.
func (l *Leader) read(q *linkpb.Query) *linkpb.QueryAnswer {
	a := query.Answer(l.ctx, l.replica, q)
	l.annotate(a)
	return a
}

// readConfirmed is like read, for a caller that has already confirmed the leadership.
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
	case q.Upkeep && q.GetGet() == nil: // such as the status, which any number of releases must not crowd out
		return d.shared
	case q.Upkeep:
		return d.upkeep
	}
	return d.reads
}

// pendingGet is a linearizable read of one lock. It joins a confirm round as it arrives, and so waits only for the
// running round and its own. If it first waited for the link's earlier reads, it would miss up to two more.
// This gives 16 independent clients 1.4 times the reads in tests/bench/speed, at -rtt 2ms.
type pendingGet struct {
	query        *linkpb.Query
	confirmation consensus.Confirmation
}

// answerGets answers the reads of each confirm round as a batch, which shares one view of the state and one message.
func (d *downlink) answerGets(gets <-chan *pendingGet) {
	var first *pendingGet // of the next batch, or nil
	for d.ctx.Err() == nil {
		if first == nil {
			select {
			case first = <-gets:
			case <-d.Done():
				return
			}
		}
		answer := query.Reader(d.ctx, d.leader.replica, first.confirmation.Read)
		var batch []*linkpb.Query
		batch, first = takeRound(first, gets)
		d.answerBatch(batch, answer)
	}
}

// takeRound returns first and the queued reads of the same round. If it has also taken a read of a later round, that is next.
func takeRound(first *pendingGet, gets <-chan *pendingGet) (batch []*linkpb.Query, next *pendingGet) {
	batch = append(batch, first.query)
	for len(gets) > 0 {
		get := <-gets
		if !get.confirmation.SameRound(first.confirmation) {
			return batch, get
		}
		batch = append(batch, get.query)
	}
	return batch, nil
}

func (d *downlink) answerBatch(batch []*linkpb.Query, answer func(*linkpb.Query) *linkpb.QueryAnswer) {
	for len(batch) > 0 && d.ctx.Err() == nil {
		var answers []*linkpb.QueryAnswer
		for size := 0; len(answers) < len(batch) && size < largeFrom; {
			a := answer(batch[len(answers)])
			answers, size = append(answers, a), size+entriesOf(a)
		}
		d.leader.annotate(answers...)
		d.sendAnswers(batch[:len(answers)], answers)
		batch = batch[len(answers):]
	}
}

// largeFrom is the number of locks, holders and waiters from which answers are large.
const largeFrom = 2 * readsMax

func entriesOf(a *linkpb.QueryAnswer) (n int) {
	for _, l := range a.Locks {
		n += 1 + len(l.HeldBy) + len(l.Queue)
	}
	return n
}

// sendAnswers sends the answers to reads, and frees their slots. Large answers go one at a time, so that
// heartbeats and releases, which share the link's queue, never wait for more than one.
func (d *downlink) sendAnswers(queries []*linkpb.Query, answers []*linkpb.QueryAnswer) {
	frames, size := make([]*link.Down, len(answers)), 0
	for i, a := range answers {
		frames[i], size = queryFrame(a), size+entriesOf(a)
	}
	send := d.SendAll
	if size >= largeFrom {
		d.largeTurn <- struct{}{} // its holder returns when the link ends
		defer func() { <-d.largeTurn }()
		send = d.SendAndWait
	}
	for _, q := range queries {
		<-d.slotsFor(q)
	}
	send(frames)
}

func queryFrame(a *linkpb.QueryAnswer) *link.Down {
	return &link.Down{Frame: &linkpb.Down_Query{Query: a}}
}
