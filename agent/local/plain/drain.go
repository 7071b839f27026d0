package plain

// Waiter is a caller of this agent whose request is in a lock's queue.
type Waiter struct{ Lock, Owner string }

// Waiters lists the waits that Count counts, in no order.
func (c *Client) Waiters() []Waiter {
	c.mu.Lock()
	defer c.mu.Unlock()
	var out []Waiter
	for w := range c.waits {
		if w.queued != 0 {
			out = append(out, Waiter{Lock: w.want.Lock, Owner: w.want.Owner})
		}
	}
	return out
}
