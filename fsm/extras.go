package fsm

import "github.com/raftlock/raftlock/fsm/command"

// extras holds the fields that few waits and holds need: for shared locks, permits, minimum times,
// and requests to give the lock up. It is nil for an ordinary wait or hold. It is never changed,
// because views share it.
type extras struct {
	mode mode
	// permits is the semaphore size that the acquire asked for. number is the index of the permit
	// that the hold has.
	permits uint32
	number  uint32
	// minTime is the minimum time for which the lock stays taken, in nanoseconds. passed is how
	// many tenths of it are over, according to the log. Both are 0 if there is no such time, or if
	// it is over.
	minTime uint64
	passed  uint8
	// passedAt is the tick counter's value when the minimum hold time began, or when the field
	// passed was last raised.
	passedAt uint64
	// changes counts how often the minimum time was changed. It tells the Elapse of the current time
	// from that of an earlier one, and so never falls.
	changes uint64
	// former is the token that the hold had before it was converted. Its client may not know
	// the new one yet.
	former uint64
	// asked is true if the holder was asked to release the lock. by and reason say who asked or
	// revoked, and why. If a plain hold is kept and asked is false, by is the user who took it.
	asked      bool
	by, reason string
	// owner and agent identify the former holder of a lock that stays taken for its minimum hold
	// time (stateKept).
	owner, agent string
}

// isLong reports whether the minimum time needs cluster version 4: it is longer than a day, or was
// changed.
func (ex *extras) isLong() bool {
	return ex.minTime > command.MinimumNanosMaxFirst || ex.changes > 0
}

// mode is a lock mode: exclusive, shared or permit (semaphore). The values equal command.Mode's.
type mode uint8

const (
	modeExclusive = mode(command.Mode_MODE_EXCLUSIVE)
	modeShared    = mode(command.Mode_MODE_SHARED)
	modePermit    = mode(command.Mode_MODE_PERMIT)
)

// several reports whether several holders can have a lock at once in this mode.
func (m mode) several() bool { return m != modeExclusive }

func (req *request) mode() mode { return req.extras().mode }

// extras returns the request's extras, which must not be changed. The result is never nil.
func (req *request) extras() *extras {
	if req.ex == nil {
		return &noExtras
	}
	return req.ex
}

var noExtras extras

// withExtras returns a copy of the request with its extras modified by change. Extras that become
// empty are dropped.
func (req *request) withExtras(change func(*extras)) *request {
	c, ex := *req, *req.extras()
	change(&ex)
	if c.ex = &ex; ex == noExtras {
		c.ex = nil
	}
	return &c
}

// extrasOf returns the optional fields for an acquire's mode, permits and minimum hold time, or nil
// if all have their default.
func extrasOf(t *command.Terms) *extras {
	ex := extras{mode: mode(t.GetMode()), permits: t.GetPermits(), minTime: t.GetLeastNanos()}
	if ex == noExtras {
		return nil
	}
	return &ex
}

// allows reports whether a plain owner's repeated acquire with the options ex is compatible with
// req. Mode and permits must match. A minimum hold time may be added but not extended, because the
// log may have recorded its progress as a fraction (tenths).
func (req *request) allows(ex *extras) bool {
	want, have := noExtras, req.extras()
	if ex != nil {
		want = *ex
	}
	return have.mode == want.mode && have.permits == want.permits && (have.minTime == 0 || have.minTime >= want.minTime)
}
