package leader

import (
	"sync"
	"sync/atomic"

	"golang.org/x/sync/semaphore"
	"golang.org/x/time/rate"

	"github.com/raftlock/raftlock/link"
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
	d        *downlink
	conn     link.TenantConn
	beats    *rate.Limiter // see freeBeats
	own      *semaphore.Weighted
	borrowed atomic.Int64
}

type batch struct {
	frames   []*link.Up
	bytes    int64
	borrowed bool
}

// receiveFromTenant is receive for a tenant's link.
func (d *downlink) receiveFromTenant(conn link.TenantConn) {
	b := &backlog{d: d, conn: conn, beats: rate.NewLimiter(freeBeats, freeBeats), own: semaphore.NewWeighted(ownBacklogMax)}
	queue := link.NewOutbox[batch](b)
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
	d.guard.backlog.Release(b.borrowed.Load())
}

// read reads the next batch when there is room for it, and handles its free heartbeats. ok is false if
// the link has ended.
func (b *backlog) read() (next batch, ok bool) {
	d, g := b.d, b.d.guard
	bytes, err := b.conn.NextBytes()
	if err != nil {
		return next, false
	}
	next.bytes = int64(batchBytes + bytes)
	if next.borrowed = !b.own.TryAcquire(next.bytes); next.borrowed {
		// A link that ends frees its room at once, so room alone would not limit the work of decoding.
		if !g.decodePace.await(d.ctx, bytes/bytesPerUnit) || g.backlog.Acquire(d.ctx, next.bytes) != nil {
			return next, false
		}
		b.borrowed.Add(next.bytes)
	}
	frames, err := b.conn.Recv()
	for _, f := range frames {
		if beat := f.GetBeat(); beat == nil || len(beat.Except) > freeExceptsMax || !b.beats.AllowN(g.now(), 1) {
			next.frames = append(next.frames, f)
		} else if !d.beatArrived(beat) {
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
	b.d.guard.backlog.Release(done.bytes)
}

// Send handles batches. The Outbox of receiveFromTenant calls it.
func (b *backlog) Send(batches []batch) error {
	for i := range batches {
		for _, f := range batches[i].frames {
			if b.d.ctx.Err() != nil || !b.d.handleTenant(f) {
				return link.ErrClosed
			}
		}
		batches[i].frames = nil
		b.free(batches[i])
	}
	return nil
}

// Close ends the link.
func (b *backlog) Close() { b.d.cancel(); b.d.Close() }
