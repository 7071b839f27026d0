package fire

import (
	"bytes"
	"encoding/json"
	"fmt"
	"time"
)

// A Line is one event in a client's log. The client writes a line before and after each
// thing that it does, so the log is correct even if it ends at any line. The time is read
// from CLOCK_BOOTTIME: before an action begins, and after it has ended.
type Line struct {
	At time.Duration `json:"at"`
	Do Do            `json:"do"`
	// Op is the client's number for the acquire or the read to which this line belongs.
	Op int `json:"op"`
	// Session is the client's number for a session: the one of the acquire, or the one
	// that is closed.
	Session int `json:"session,omitempty"`

	Lock  string        `json:"lock,omitempty"`
	TTL   time.Duration `json:"ttl,omitempty"`
	Lease time.Duration `json:"lease,omitempty"` // see Acquire.Lease
	// Watched is true if the agent watches the process.
	Watched bool    `json:"watched,omitempty"`
	Outcome Outcome `json:"outcome,omitempty"`
	Token   uint64  `json:"token,omitempty"`
	Holder  string  `json:"holder,omitempty"`
	// Deadline and Valid are what the handle said. The look at it began at At.
	Deadline time.Duration `json:"deadline,omitempty"`
	Valid    bool          `json:"valid,omitempty"`
}

// Do is the kind of event in a line.
type Do string

// The kinds of events. Look, refused, release and released are about a lock that the
// client holds. Told is the answer to a read.
const (
	DoAcquire  Do = "acquire"
	DoAcquired Do = "acquired"
	DoLook     Do = "look"
	DoRelease  Do = "release"
	DoReleased Do = "released"
	DoRefused  Do = "refused" // the resource that the lock protects refused the token
	DoRead     Do = "read"
	DoTold     Do = "told"
	DoClose    Do = "close"
	DoClosed   Do = "closed"
)

// ID returns the ID of a client's acquire.
func ID(client string, op int) string { return fmt.Sprintf("%s/%d", client, op) }

// Add adds a client's log to the history. died is the earliest time at which the client
// may have been killed, or Never. If the last line is incomplete, it is ignored.
func (h *History) Add(client string, log []byte, died time.Duration) error {
	acquires, reads, sessions := map[int]*Acquire{}, map[int]*Read{}, map[int][]*Acquire{}
	for number := 1; ; number++ {
		text, rest, whole := bytes.Cut(log, []byte{'\n'})
		if !whole {
			return nil
		}
		log = rest
		var l Line
		if err := json.Unmarshal(text, &l); err != nil {
			return fmt.Errorf("log of %s, line %d: %w", client, number, err)
		}
		switch l.Do {
		case DoAcquire:
			a := &Acquire{
				ID: ID(client, l.Op), Lock: l.Lock, Asked: l.At, Told: Never, TTL: l.TTL, Lease: l.Lease, Watched: l.Watched, Died: died, Over: Never,
				Hold: Hold{FirstLost: Never, Refused: Never, GivenUp: Never, Released: Never},
			}
			acquires[l.Op] = a
			sessions[l.Session] = append(sessions[l.Session], a)
			h.Acquires = append(h.Acquires, a)
			continue
		case DoRead:
			reads[l.Op] = &Read{Client: client, Lock: l.Lock, Asked: l.At}
			continue
		case DoTold:
			if r := reads[l.Op]; r != nil && l.Outcome == Done {
				r.Told, r.Token, r.Holder = l.At, l.Token, l.Holder
				h.Reads = append(h.Reads, r)
			}
			continue
		}
		if l.Do == DoClose || l.Do == DoClosed {
			for _, a := range sessions[l.Session] {
				a.close(l)
			}
			continue
		}
		a := acquires[l.Op]
		if a == nil {
			return fmt.Errorf("log of %s, line %d: %s for an unknown request", client, number, l.Do)
		}
		switch l.Do {
		case DoAcquired:
			a.Told, a.Outcome, a.Token = l.At, l.Outcome, l.Token
		case DoLook:
			a.Hold.look(l)
		case DoRefused:
			a.Hold.Refused = min(a.Hold.Refused, l.At)
		case DoRelease:
			a.Hold.GivenUp = l.At
		case DoReleased:
			a.Hold.Released, a.Hold.Release = l.At, l.Outcome
		default:
			return fmt.Errorf("log of %s, line %d: unknown event %q", client, number, l.Do)
		}
	}
}

// close handles the closing of the session of an acquire: the client gives up everything
// that it holds in that session.
func (a *Acquire) close(l Line) {
	if l.Do == DoClose {
		a.Hold.GivenUp = min(a.Hold.GivenUp, l.At)
	} else if l.Outcome == Done {
		a.Over = l.At
	}
}

func (o *Hold) look(l Line) {
	o.Deadline = max(o.Deadline, l.Deadline)
	switch {
	case !l.Valid:
		o.FirstLost = min(o.FirstLost, l.At)
	case o.FirstLost != Never:
		o.Again++
		fallthrough
	default:
		o.LastValid = l.At
	}
}
