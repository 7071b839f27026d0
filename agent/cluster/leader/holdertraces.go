package leader

import (
	"github.com/raftlock/raftlock/agent/link/linkpb"
	"github.com/raftlock/raftlock/fsm"
	"github.com/raftlock/raftlock/fsm/command"
)

// tracesMax limits the remembered traces of holders, and separately those of waiters.
const tracesMax = 1 << 14

// holderTraces remembers the traces of the requests that hold or wait for locks. With
// them, the span of a waiting acquire can link to the trace of the request that holds
// the lock.
//
// The traces are not replicated, so a new leader knows only those of requests that it receives
// itself. Leader.mu guards them.
type holderTraces struct {
	held map[string]heldTrace // key: lock name
	wait map[fsm.ID]map[uint64]*linkpb.Trace
	// waits is the number of traces in wait.
	waits int
}

type heldTrace struct {
	token uint64
	trace *linkpb.Trace
}

func newHolderTraces() *holderTraces {
	return &holderTraces{held: make(map[string]heldTrace), wait: make(map[fsm.ID]map[uint64]*linkpb.Trace)}
}

// hold notes the trace of the request that was granted a lock. t is nil if that
// request is not traced.
func (h *holderTraces) hold(lock string, token uint64, t *linkpb.Trace) {
	delete(h.held, lock)
	if t == nil {
		return
	}
	for other := range h.held {
		if len(h.held) < tracesMax {
			break
		}
		delete(h.held, other) // evict any entry: only a span link is lost
	}
	h.held[lock] = heldTrace{token, t}
}

// of returns the trace of the request that holds the lock with this token, or nil if
// it is not known.
func (h *holderTraces) of(lock string, token uint64) *linkpb.Trace {
	if x := h.held[lock]; x.token == token {
		return x.trace
	}
	return nil
}

func (h *holderTraces) waiting(session fsm.ID, seq uint64, t *linkpb.Trace) {
	if t == nil {
		return
	}
	if h.waits >= tracesMax && h.wait[session][seq] == nil {
		h.forgetWait()
	}
	if h.wait[session] == nil {
		h.wait[session] = make(map[uint64]*linkpb.Trace)
	}
	if h.wait[session][seq] == nil {
		h.waits++
	}
	h.wait[session][seq] = t
}

// forgetWait evicts an arbitrary wait, which loses only a span link. Eviction is needed because
// waits that a reconcile removes produce no event, and would otherwise leak.
func (h *holderTraces) forgetWait() {
	for session, waits := range h.wait {
		for seq := range waits {
			h.left(session, seq)
			return
		}
	}
}

// left removes a wait that has ended, and returns its trace.
func (h *holderTraces) left(session fsm.ID, seq uint64) *linkpb.Trace {
	t := h.wait[session][seq]
	if t == nil {
		return nil
	}
	h.waits--
	delete(h.wait[session], seq)
	if len(h.wait[session]) == 0 {
		delete(h.wait, session)
	}
	return t
}

// event updates the traces after a change that the log made to a hold or a wait.
func (h *holderTraces) event(e fsm.Event) {
	seq := e.Seq
	if e.Incarnation == 0 {
		seq = 0 // as in acquireOf: plain requests have no sequence number
	}
	switch e.Kind {
	case fsm.EventGranted:
		h.hold(e.Lock, e.Token, h.left(e.Session, seq))
	case fsm.EventGone:
		h.left(e.Session, seq)
		if h.of(e.Lock, e.Token) != nil {
			delete(h.held, e.Lock)
		}
	case fsm.EventEnded:
		h.waits -= len(h.wait[e.Session])
		delete(h.wait, e.Session)
	}
}

// acquireOf returns an acquire's lock, session and sequence number. lock is empty if c is not an
// acquire, and seq is 0 for a plain acquire.
func acquireOf(c *command.Command) (lock string, session fsm.ID, seq uint64) {
	if a := command.AcquireOf(c); a != nil && len(c.Session) == len(session) {
		return a.Lock, fsm.ID(c.Session), c.Seq
	}
	if p := command.PlainAcquireOf(c); p != nil {
		return p.Lock, fsm.PlainID(p.Owner, p.Lock), 0
	}
	return "", session, 0
}

func lockOf(c *command.Command) string {
	lock, _, _ := acquireOf(c)
	return lock
}

// remember records the trace of an applied acquire. Call it for untraced acquires too, so that the
// previous holder's trace is cleared.
func (h *holderTraces) remember(c *command.Command, r *command.Result, t *traced) {
	var request *linkpb.Trace
	if t != nil {
		request = t.request
	}
	lock, session, seq := acquireOf(c)
	switch {
	case c.GetCancel() != nil && len(c.Session) == len(session):
		h.left(fsm.ID(c.Session), c.GetCancel().Target)
	case lock == "":
	case holds(r):
		// An untraced retry by the holder keeps the original trace.
		if known := h.of(lock, r.Standings[0].Token); known == nil || request != nil {
			h.hold(lock, r.Standings[0].Token, request)
		}
	case waits(r):
		h.waiting(session, seq, request)
	}
}
