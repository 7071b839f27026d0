//go:build stepwise

package link

// Queued, Next and Ended take the place of Run in tests/sim/promise, which sends one frame at a time.
func (o *Outbox[F]) Queued() int { return len(o.queue) }
func (o *Outbox[F]) Ended() bool { return o.ended }

func (o *Outbox[F]) Next() F {
	f := o.queue[0]
	o.queue = o.queue[1:]
	return f
}
