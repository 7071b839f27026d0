package plain

import (
	"fmt"
	"time"
)

// waitName is the request id of a plain wait in the Raft log. The agent generates it; the caller's
// own request id never enters the log. Concurrent callers with the same request id share one name.
//
// A hold lists the names of the requests that got it. A cancel removes one name, and the hold ends
// with its last. So a cancel cannot take the lock from a caller who was granted it under another
// name.
//
// Once a caller has been told that it holds the lock, the name is used up: it is never cancelled
// while that hold may last, and remaining callers get a new name. The Client's mutex guards a
// waitName.
type waitName struct {
	key     requestKey
	id      string // the name in the log, such as "00000000000000f7.12"
	callers int
	sent    bool          // the log may have something under this name
	told    bool          // a caller was told that it holds the lock
	toldAt  uint64        // how far the leader had applied the log then
	ttl     time.Duration // the longest lease that was asked for by this name
	cancel  *cancel       // in flight; nil: none
}

// nameWait gives a wait a name, unless it has one that is not used up. If earlier callers with the
// same request id left a name, the wait takes it over. In that case a cancel that still waits for
// its answer is not repeated, because it would end the new wait too. The caller holds mu.
func (c *Client) nameWait(w *wait) {
	if w.key.request == "" || w.name != nil && !w.name.told {
		return
	}
	if w.name != nil {
		w.name.callers--
	}
	n := c.names[w.key]
	if n == nil {
		c.lastName++
		n = &waitName{key: w.key, id: fmt.Sprintf("%016x.%d", c.cfg.Incarnation, c.lastName)}
		c.names[w.key] = n
	}
	n.callers++
	if n.cancel != nil {
		c.endCancel(n.cancel)
	}
	w.name = n
}

// forgetUnused forgets a name that is used up, or that neither a caller nor a cancel needs
// any more. The caller holds mu.
func (c *Client) forgetUnused(n *waitName) {
	if (n.told || n.callers == 0 && n.cancel == nil) && c.names[n.key] == n {
		delete(c.names, n.key)
	}
}
