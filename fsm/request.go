package fsm

import (
	"strings"

	"github.com/raftlock/raftlock/fsm/command"
)

// requestState says what became of a request.
type requestState uint8

const (
	// stateWaiting: an acquire that waits in the queue of its lock.
	stateWaiting requestState = iota + 1
	// stateHolding: an acquire that was granted and still holds its lock.
	stateHolding
	// stateGone: an acquire that neither waits nor holds any more. The client has not
	// acknowledged it yet.
	stateGone
	// stateAnswered: a request that is not an acquire, with its answer. The client has
	// not acknowledged it yet.
	stateAnswered
	// stateAcked: the client has acknowledged this single sequence above the mark, and
	// there is no wait or hold for it.
	stateAcked
	// stateKept: a lock that is kept for the rest of its minimum time. Its holder is gone. See
	// keep.go.
	stateKept
)

// request is what the state keeps of one request of a session, for as long as the
// client may send it again or the lock is held. For example, an acquire first waits,
// then holds, and is gone after its release.
//
// A request in a tree is never changed, because views share it. It is replaced by a new
// one with the same session and sequence. (The exception is hash: startHashing sets it,
// and no view reads it.)
type request struct {
	session ID
	seq     uint64
	lock    string
	// token is the fencing token of a hold. It is 0 in every other state.
	token uint64
	// order is the place of a wait in the order in which all waits of the cluster were
	// enqueued. It is 0 in every other state.
	order    uint64
	hash     uint64
	details  *details
	ex       *extras
	priority int32
	state    requestState
	// gone is the reason why an acquire is gone: a command.Gone.
	gone uint8
	// acked: this is a wait or a hold, and the client has acknowledged its sequence as a
	// single one above the mark.
	acked bool
	// revoked: this is a hold that its holder must give up.
	revoked bool
	// uncancellable: this is a plain hold that a cancel cannot end any more, because a
	// caller knows about it.
	uncancellable bool
}

// details has the fields that only few requests need.
type details struct {
	metadata []pair
	// requestIDs are the request ids of a plain wait or hold, sorted. A wait has exactly
	// one. A hold has those that it was granted to and that have not been cancelled.
	requestIDs []string
	answer     answer
}

type pair struct{ key, value string }

// answer is a cached result. It does not contain the human-readable text, which follows from the
// code.
//
// It does not contain the TTL either. A repeated answer must report the TTL that is in force now,
// because the receiver computes the holder deadline from it. With a longer TTL from before, that
// deadline would be later than the leader deadline.
type answer struct {
	kind        requestKind
	code        command.Code
	attachment  uint64
	incarnation uint64
}

// requestKind is the kind of a request that has a sequence. An acquire has no cached answer: it is
// answered with its current status (command.Standing).
type requestKind uint8

const (
	kindAcquire requestKind = iota
	kindOpen
	kindResume
	kindSetTTL
	kindRelease
)

func (req *request) waitsOrHolds() bool {
	return req.state == stateWaiting || req.state == stateHolding
}

func (req *request) metadata() []pair {
	if req.details == nil {
		return nil
	}
	return req.details.metadata
}

func (req *request) requestIDs() []string {
	if req.details == nil {
		return nil
	}
	return req.details.requestIDs
}

// withRequestIDs returns a copy of a request with other request ids. The caller may
// change the copy until it is put into a tree.
func (req *request) withRequestIDs(ids []string) *request {
	c := *req
	c.details = newDetails(req.metadata(), ids)
	return &c
}

func newDetails(metadata []pair, requestIDs []string) *details {
	if len(metadata) == 0 && len(requestIDs) == 0 {
		return nil
	}
	return &details{metadata: metadata, requestIDs: requestIDs}
}

// requestLess orders requests by session, then by sequence.
func requestLess(a, b *request) bool {
	if a.session != b.session {
		return idLess(&a.session, &b.session)
	}
	return a.seq < b.seq
}

// queueLess orders waits by lock. Waits for the same lock are in the order in which
// they are granted: the higher priority first, then the older wait (I4).
func queueLess(a, b *request) bool {
	if c := strings.Compare(a.lock, b.lock); c != 0 {
		return c < 0
	}
	if a.priority != b.priority {
		return a.priority > b.priority
	}
	return a.order < b.order
}

func pairsOf(in []*command.Pair) []pair {
	if len(in) == 0 {
		return nil
	}
	out := make([]pair, len(in))
	for i, p := range in {
		out[i] = pair{key: p.GetKey(), value: p.GetValue()}
	}
	return out
}

func pairsTo(in []pair) []*command.Pair {
	if len(in) == 0 {
		return nil
	}
	out := make([]*command.Pair, len(in))
	for i, p := range in {
		out[i] = &command.Pair{Key: p.key, Value: p.value}
	}
	return out
}
