package guard

import (
	"sync"
	"sync/atomic"

	"golang.org/x/sync/semaphore"
	"golang.org/x/time/rate"

	"github.com/raftlock/raftlock/agent/link"
)

const (
	// freeBeats is how many heartbeats a second overtake the backlog of each link. They may have
	// freeExceptsMax exceptions.
	freeBeats      = 4
	freeExceptsMax = 64

	// A link may always have a backlog of ownBacklogMax. For more, it borrows from its tenant's
	// sharedBacklogMax. These are encoded sizes: a decoded batch can be 40 times as large.
	ownBacklogMax    = 2 << 10
	sharedBacklogMax = 1 << 20
	// batchBytes is added for each batch.
	batchBytes = 64
)

// backlog has the frames of a tenant's link that were read, and wait for the tenant's pace or for room
// in the queue of proposals. Without it, heartbeats would wait behind them, and a busy tenant would lose
// its locks.
type backlog struct {
	sidecar  *Sidecar
	beats    *rate.Limiter // see freeBeats
	own      *semaphore.Weighted
	borrowed atomic.Int64
}

type batch struct {
	frames   []*link.Up
	bytes    int64
	borrowed bool
}

// Receive handles the sidecar's frames until its link ends.
func (s *Sidecar) Receive() {
	b := &backlog{sidecar: s, beats: rate.NewLimiter(freeBeats, freeBeats), own: semaphore.NewWeighted(ownBacklogMax)}
	queue := link.NewOutbox[batch](toHandler{b})
	var handling sync.WaitGroup
	handling.Go(queue.Run)
	for next, ok := b.read(); ok; next, ok = b.read() {
		if len(next.frames) == 0 {
			b.free(next)
		} else {
			queue.Send(next)
		}
	}
	queue.Close()
	handling.Wait()
	s.backlog.Release(b.borrowed.Load())
}

// read reads the next batch when there is room for it, and handles its free heartbeats. ok is false if
// the link has ended.
func (b *backlog) read() (next batch, ok bool) {
	s := b.sidecar
	bytes, err := s.conn.NextBytes()
	if err != nil {
		return next, false
	}
	next.bytes = int64(batchBytes + bytes)
	next.borrowed = !b.own.TryAcquire(next.bytes)
	if next.borrowed {
		// A link that ends frees its room at once, so room alone would not limit the work of decoding.
		if !s.decodePace.await(s.ctx, bytes/bytesPerUnit) || s.backlog.Acquire(s.ctx, next.bytes) != nil {
			return next, false
		}
		b.borrowed.Add(next.bytes)
	}
	frames, err := s.conn.Recv()
	for _, f := range frames {
		if beat := f.GetBeat(); beat == nil || len(beat.Except) > freeExceptsMax || !b.beats.AllowN(s.now(), 1) {
			next.frames = append(next.frames, f)
		} else if !s.beat(beat) {
			return next, false
		}
	}
	return next, err == nil
}

func (b *backlog) free(done batch) {
	if !done.borrowed {
		b.own.Release(done.bytes)
		return
	}
	b.borrowed.Add(-done.bytes)
	b.sidecar.backlog.Release(done.bytes)
}

// handle handles the batches that were received, in their order.
func (b *backlog) handle(batches []batch) error {
	for i := range batches {
		for _, f := range batches[i].frames {
			if b.sidecar.ctx.Err() != nil || !b.sidecar.handle(f) {
				return link.ErrClosed
			}
		}
		batches[i].frames = nil
		b.free(batches[i])
	}
	return nil
}

// toHandler lets a link.Outbox serve as the backlog's queue: what it sends is handled.
type toHandler struct{ *backlog }

func (h toHandler) Send(batches []batch) error { return h.handle(batches) }

func (h toHandler) Close() { h.sidecar.link.Close() }
