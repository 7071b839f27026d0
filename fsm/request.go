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
	// stateGone: the tombstone of a refused or ended acquire, which the client has not acknowledged
	// yet.
	stateGone
	// stateAnswered: a request that is not an acquire, with its answer. The client has
	// not acknowledged it yet.
	stateAnswered
	// stateAcked: a selectively acknowledged sequence number above session.ackMark, without a wait
	// or hold.
	stateAcked
	// stateKept: a placeholder that keeps a lock taken after its hold has ended, until the minimum
	// hold time is over. See keep.go.
	stateKept
)

// request is the record of one request of a session. It exists while the client may retry the
// request, or the request waits or holds. For example, an acquire first waits, then holds, and is
// gone after its release.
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
	// order is a wait's arrival number, from a cluster-wide counter. It is 0 in every other state.
	order    uint64
	hash     uint64
	details  *details
	ex       *extras
	priority int32
	state    requestState
	// gone is why an acquire was refused or has ended: a command.Gone.
	gone uint8
	// acked is true for a wait or hold whose sequence number is above session.ackMark and was
	// acknowledged selectively.
	acked bool
	// revoked: this is a hold that its holder must give up.
	revoked bool
	// uncancellable is true for a plain hold that a caller may be relying on, so that a cancel must
	// not end it.
	uncancellable bool
}

// details has the fields that only few requests need.
type details struct {
	metadata []pair
	// requestIDs are the request ids of a plain wait or hold, sorted. A wait has exactly one. A
	// hold has the ids of the requests that it satisfied, minus the cancelled ones.
	requestIDs []string
	answer     answer
}

type pair struct{ key, value string }

// answer is a cached result. It does not contain the human-readable text, which follows from the
// code.
//
// The TTL is not cached either: a retry must get the current TTL. The receiver computes the holder
// deadline from it, and an older, longer TTL would put that after the leader deadline.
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
