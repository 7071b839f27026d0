package link

import (
	"sync"

	"github.com/raftlock/raftlock/internal/sleep"
)

// outboxMax is the maximum number of frames that wait in an Outbox. If there are more, the link
// ends. The limit exceeds command.WaitsAndHoldsMax, because one command can grant all of a
// session's waits, with a notice for each.
const outboxMax = 1 << 18

// Outbox is a queue in front of one end of a link, so that a sender need not wait for the
// connection. F is the type of its frames: *Up or *Down.
type Outbox[F any] struct {
	conn  sender[F]
	ready chan struct{} // capacity 1: signals that queue is not empty
	done  chan struct{} // closed when ended is set

	mu    sync.Mutex // guards the rest
	queue []F
	// sent is closed when the connection has taken what is in queue. It is nil if nobody waits for that.
	sent  chan struct{}
	ended bool
}

// sender is the half of an UpConn or a DownConn that an Outbox uses.
type sender[F any] interface {
	Send([]F) error
	Close()
}

// NewOutbox makes an Outbox for a connection, which it then owns. The caller must then call Run.
func NewOutbox[F any](conn sender[F]) *Outbox[F] {
	return &Outbox[F]{conn: conn, ready: make(chan struct{}, 1), done: make(chan struct{})}
}

// Send queues a frame. It never blocks. After the link has ended, it drops the frame.
func (o *Outbox[F]) Send(f F) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.addLocked(f)
}

// SendAll is like Send for several frames, which reach the connection together.
func (o *Outbox[F]) SendAll(frames []F) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.addLocked(frames...)
}

// SendAndWait is like SendAll, but waits until the connection has taken the frames, or the link has ended.
// A sender of large frames uses it so that it is never far ahead of the others.
func (o *Outbox[F]) SendAndWait(frames []F) {
	o.mu.Lock()
	o.addLocked(frames...)
	if o.sent == nil {
		o.sent = make(chan struct{})
	}
	sent := o.sent
	o.mu.Unlock()
	select {
	case <-sent:
	case <-o.done:
	}
}

func (o *Outbox[F]) addLocked(frames ...F) {
	switch {
	case o.ended:
	case len(o.queue) >= outboxMax:
		o.endLocked()
	default:
		o.queue = append(o.queue, frames...)
		sleep.Wake(o.ready)
	}
}

// Close ends the link. It does not wait, and it may be called more than once.
func (o *Outbox[F]) Close() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.endLocked()
}

// Done returns a channel that is closed when the link has ended.
func (o *Outbox[F]) Done() <-chan struct{} { return o.done }

func (o *Outbox[F]) endLocked() {
	if !o.ended {
		o.ended = true
		close(o.done)
	}
}

// Run sends the queued frames until the link ends. Then it closes the connection.
func (o *Outbox[F]) Run() {
	var closer sync.WaitGroup
	closer.Go(func() { <-o.done; o.conn.Close() }) // this also ends a Send that hangs
	defer closer.Wait()
	defer o.Close()
	for {
		select {
		case <-o.ready:
		case <-o.done:
			return
		}
		o.mu.Lock()
		batch, sent := o.queue, o.sent
		o.queue, o.sent = nil, nil
		o.mu.Unlock()
		if len(batch) > 0 && o.conn.Send(batch) != nil {
			return
		}
		if sent != nil {
			close(sent)
		}
	}
}
