package fsm

import "github.com/raftlock/raftlock/fsm/command"

// special has what only few waits and holds have: they are shared, have a minimum time, or
// somebody asked their holder to give the lock up. An ordinary wait or hold has none. A
// special is never changed, because views share it.
type special struct {
	mode mode
	// permits is how many permits there are, as the acquire said. number is that of a hold.
	permits uint32
	number  uint32
	// least is for how long the lock stays taken at least, in nanoseconds. passed is how
	// many tenths of it are over, as far as the log says. Both are 0 if there is no such
	// time, or if it is over.
	least  uint64
	passed uint8
	// passedAt is the tick counter when the minimum time began, or when passed last rose.
	passedAt uint64
	// former is the token that the hold had before it was converted. Its client may not know
	// the new one yet.
	former uint64
	// asked: somebody wants the lock. by and reason say who and why; a revoked hold can have
	// them too.
	asked      bool
	by, reason string
	// owner and agent are those of the holder that is gone (stateKept).
	owner, agent string
}

// mode says who may hold a lock at the same time as a hold. The numbers are those of
// command.Mode.
type mode uint8

const (
	modeExclusive = mode(command.Mode_MODE_EXCLUSIVE)
	modeShared    = mode(command.Mode_MODE_SHARED)
	modePermit    = mode(command.Mode_MODE_PERMIT)
)

// several reports whether several can hold a lock at once in this mode.
func (m mode) several() bool { return m != modeExclusive }

func (req *request) mode() mode { return req.special().mode }

// special returns what is special about a request, for reading. It is never nil.
func (req *request) special() *special {
	if req.sp == nil {
		return &ordinary
	}
	return req.sp
}

var ordinary special

// withSpecial returns a copy of a request after change was called with a copy of its
// special. If nothing is special about the request any more, it has none.
func (req *request) withSpecial(change func(*special)) *request {
	c, sp := *req, *req.special()
	change(&sp)
	if c.sp = &sp; sp == ordinary {
		c.sp = nil
	}
	return &c
}

// specialOf returns what an acquire with these terms has, or nil if it is ordinary.
func specialOf(t *command.Terms) *special {
	sp := special{mode: mode(t.GetMode()), permits: t.GetPermits(), least: t.GetLeastNanos()}
	if sp == ordinary {
		return nil
	}
	return &sp
}

// allows reports whether the owner of a plain wait or hold may ask for the lock again with these
// terms. A minimum time can be added. But while one runs, it cannot be made longer, because the
// log may have it in tenths.
func (req *request) allows(sp *special) bool {
	want, have := ordinary, req.special()
	if sp != nil {
		want = *sp
	}
	return have.mode == want.mode && have.permits == want.permits && (have.least == 0 || have.least >= want.least)
}
