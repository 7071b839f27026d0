package plain

import "fmt"

// waitName is the request id of a plain wait or try in the Raft log. The agent generates it, because
// the acquire's id is the same at all agents. Concurrent waits with the same request id share one name,
// and so a place in the queue. Each try has its own.
//
// A hold lists the waitNames of all requests that were granted it. A cancel removes one name, and
// the hold ends when none is left. A cancel therefore cannot take the lock from a caller that was
// granted it under another name.
//
// Once a caller has been told that it holds the lock, the name is used up: it is never cancelled
// while that hold may last, and remaining callers get a new name. The Client's mutex guards a
// waitName.
type waitName struct {
	key     requestKey
	id      string // the name in the log, such as "00000000000000f7.12"
	callers int
	sent    bool    // a request with this id may have been applied
	told    bool    // a grant was reported to a caller
	toldAt  uint64  // the leader's applied index at that grant
	cancel  *cancel // in flight; nil: none
}

// newName returns a name that no other request has, at any agent.
func (c *Client) newName() string {
	return fmt.Sprintf("%016x.%d", c.cfg.Incarnation, c.lastName.Add(1))
}

// identify returns the id of an acquire. Without a request id, no other acquire has the same.
func (c *Client) identify(requestID string) acquireID {
	if requestID == "" { // callers' ids have no control characters
		requestID = "\x00" + c.newName()
	}
	return acquireIDOf(requestID)
}

// nameWait assigns w a waitName if it has none, or if its name's grant was already reported. It
// reuses the name of earlier callers with the same request id, and stops retrying their cancel,
// which would end the new wait too. The caller holds mu.
func (c *Client) nameWait(w *wait) {
	if w.key.request == "" || w.name != nil && !w.name.told {
		return
	}
	if w.name != nil {
		w.name.callers--
	}
	n := c.names[w.key]
	if n == nil {
		n = &waitName{key: w.key, id: c.newName()}
		c.names[w.key] = n
	}
	n.callers++
	if n.cancel != nil {
		c.endCancel(n.cancel)
	}
	w.name = n
}

// forgetUnused deletes a waitName once its grant was reported, or no caller or cancel needs it. The
// caller holds mu.
func (c *Client) forgetUnused(n *waitName) {
	if (n.told || n.callers == 0 && n.cancel == nil) && c.names[n.key] == n {
		delete(c.names, n.key)
	}
}
