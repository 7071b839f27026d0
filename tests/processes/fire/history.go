package fire

import (
	"fmt"
	"math"
	"time"
)

// Never is later than every other time. It is used for what has not happened, for example
// an answer that nobody received.
const Never = time.Duration(math.MaxInt64)

// Outcome is the answer that a client got.
type Outcome string

// The outcomes. After Void, the request certainly had no effect. After Unknown, or
// without an answer (an empty Outcome), it may or may not have had one.
const (
	Done    Outcome = "done"
	Held    Outcome = "held" // refused, because somebody else holds the lock
	Void    Outcome = "void"
	Unknown Outcome = "unknown"
)

// A History has the requests of all clients, and their answers.
type History struct {
	Acquires []*Acquire
	Reads    []*Read
	// Quiet are the times without a fault, in order.
	Quiet []Span
}

// Span is a period of true time.
type Span struct{ From, To time.Duration }

// Acquire is one request for a lock, and what became of it.
type Acquire struct {
	// ID identifies the request. If it got the lock, reads return this ID as that of the
	// holder.
	ID, Lock    string
	Asked, Told time.Duration // when the request was sent, and when the answer was received
	Outcome     Outcome
	Token       uint64 // 0 if nobody was told of a token
	TTL         time.Duration
	// Lease is the shortest lease that a grant of a plain request can have. It is 0 in a session.
	Lease time.Duration
	// Watched is true if an agent watches the process, so that its death ends the hold.
	Watched bool
	// Died is the earliest time at which the process may have been killed, or Never.
	Died time.Duration
	// Over is when the client was told that its session had ended, or Never.
	Over time.Duration
	Hold Hold
}

// Hold is what a holder believed about its lock, and what it did with it. A look is one
// check of the handle.
type Hold struct {
	// Deadline is the latest holder deadline that the handle had.
	Deadline time.Duration
	// LastValid is when the last look began that said "valid". FirstLost is when the
	// first look began that said "lost", or Never. Again is how many looks said "valid"
	// after one had said "lost".
	LastValid, FirstLost time.Duration
	Again                int
	// Refused is when the resource that the lock protects refused the holder's token,
	// because it had seen a higher one. Never if it did not.
	Refused time.Duration
	// GivenUp is when the holder requested the release, and Released is when that was
	// answered. Each is Never if it did not happen.
	GivenUp, Released time.Duration
	Release           Outcome
}

// Read is one linearizable read of a lock. Token is 0 if nobody held the lock.
type Read struct {
	Client, Lock string
	Asked, Told  time.Duration
	Token        uint64
	Holder       string // the ID of the holder's Acquire, if the holder had given it to the cluster
}

// Violation is a promise that was broken.
type Violation struct {
	Check, Lock string
	// At is when the violation could be seen.
	At   time.Duration
	Text string
}

func (v Violation) String() string {
	return fmt.Sprintf("%s: %s at %v: %s", v.Check, v.Lock, v.At, v.Text)
}
