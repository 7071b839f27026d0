package uplink

import "github.com/raftlock/raftlock/internal/backlog"

// Stage is where a request is on its way to the leader.
type Stage uint8

const (
	// Unsent means that the request has not set out on the current link.
	Unsent Stage = iota
	// InBacklog means that it waits for room in the window.
	InBacklog
	// Parked means that it waits for its part's next retry.
	Parked
	// InFlight means that it was sent on the current link, and has no answer yet.
	InFlight
	// Answered means that the leader has answered the last attempt.
	Answered
)

// Delivery says where one request is, and whether a leader may have applied it. T is the part's type of
// request. The zero value is a request that was never sent.
//
// A request is in a Pacer's backlog exactly while its stage is InBacklog: each change of stage takes it out.
// The count of attempts may be too high, but never too low. An acquire that is wrongly taken for never sent
// would leave a lock that nobody knows of.
type Delivery[T any] struct {
	stage    Stage
	attempts int
	parkedBy *Source                    // counts the request while it is Parked; may be nil
	queue    *backlog.Queue[waiting[T]] // queue and place are set while it is InBacklog
	place    *backlog.Place[waiting[T]]
}

// Source counts the requests of one session that wait in this agent.
type Source struct {
	inBacklog backlog.Group
	parked    int
}

// InBacklog returns how many of the requests are in the backlog.
func (s *Source) InBacklog() int { return s.inBacklog.Len() }

// Parked returns how many of the requests are parked.
func (s *Source) Parked() int { return s.parked }

// Stage returns where the request is.
func (d *Delivery[T]) Stage() Stage { return d.stage }

// Attempts returns how often the request was sent, on any link. It omits those that NotApplied has taken back.
func (d *Delivery[T]) Attempts() int { return d.attempts }

// MaybeApplied reports whether a leader may have applied the request, or may still do so.
func (d *Delivery[T]) MaybeApplied() bool { return d.attempts > 0 }

// Repeated reports whether an attempt before the last may have been applied, whatever the last answer says.
func (d *Delivery[T]) Repeated() bool { return d.attempts > 1 }

// Sent notes an attempt on the current link.
func (d *Delivery[T]) Sent() {
	d.moveTo(InFlight)
	d.attempts++
}

// Answered notes the leader's answer. A request that already waits for its next attempt stays where it is.
func (d *Delivery[T]) Answered() {
	if d.stage == InFlight {
		d.moveTo(Answered)
	}
}

// NotApplied takes back an attempt whose answer says that it has changed nothing.
func (d *Delivery[T]) NotApplied() { d.attempts = max(d.attempts-1, 0) }

// LinkLost notes that an attempt in flight will get no answer. It still counts.
func (d *Delivery[T]) LinkLost() {
	if d.stage == InFlight {
		d.moveTo(Unsent)
	}
}

// Park holds the request back until its part retries it. from may be nil.
func (d *Delivery[T]) Park(from *Source) {
	d.moveTo(Parked)
	if d.parkedBy = from; from != nil {
		from.parked++
	}
}

// Withdraw takes the request out of wherever it waits. Its attempts still count.
func (d *Delivery[T]) Withdraw() { d.moveTo(Unsent) }

func (d *Delivery[T]) moveTo(stage Stage) {
	if d.place != nil {
		d.queue.Remove(d.place)
	}
	if d.parkedBy != nil {
		d.parkedBy.parked--
	}
	*d = Delivery[T]{stage: stage, attempts: d.attempts}
}
