package sim

import (
	"fmt"
	"maps"
	"time"

	"github.com/raftlock/raftlock/agent/lease"
	api "github.com/raftlock/raftlock/api/raftlock/v1"
)

// wordCheck checks that what an agent tells an application about its deadlines is true at
// that moment (design section 5). The other checkers would not notice an agent that does
// not look at the clock: the SDK looks at it too, which hides the mistake.
type wordCheck struct {
	streams map[any]*words
	// off switches it off: clocks are out of bounds, so the agent's timers can be late.
	off bool
}

// words is what the application and its agent have told each other on one stream.
type words struct {
	to    string
	clock func() time.Duration // of the host
	// holds are the holds of which the application was told, with the latest holder deadline of each.
	holds map[uint64]time.Duration
	// given are the holds that the application has given up. What the agent says about them
	// later does not matter.
	given map[uint64]bool
	// shorter are the TTLs that the application has requested and that are not answered
	// yet.
	shorter map[uint64]askedTTL
	// listed is what the application has named in a list that goes on in the next message.
	listed map[uint64]bool
}

// askedTTL is a request for a TTL, and the host's clock when the agent received it.
type askedTTL struct{ ttl, at time.Duration }

func (c *wordCheck) name() string { return "word" }

func (c *wordCheck) see(_ time.Duration, o any) string {
	switch o := o.(type) {
	case streamBegan:
		c.streams[o.stream] = &words{to: o.to, clock: o.clock, holds: map[uint64]time.Duration{}, given: map[uint64]bool{}, shorter: map[uint64]askedTTL{}, listed: map[uint64]bool{}}
	case streamEnded:
		delete(c.streams, o.stream)
	case heard:
		if w := c.streams[o.stream]; w != nil {
			w.heard(o.request)
		}
	case said:
		if w := c.streams[o.stream]; w != nil {
			return w.said(o.response)
		}
	case looked:
		for _, w := range c.streams {
			if wrong := w.silent(); wrong != "" && !c.off {
				return wrong
			}
		}
	}
	return ""
}

func (w *words) heard(r *api.SessionRequest) {
	switch r := r.Request.(type) {
	case *api.SessionRequest_Release:
		w.gives(r.Release.Hold)
	case *api.SessionRequest_Cancel:
		w.gives(r.Cancel.Target)
	case *api.SessionRequest_Reconcile: // the application has given up what it does not name
		for _, b := range r.Reconcile.Named {
			w.listed[b.Seq] = true
		}
		if r.Reconcile.More {
			return
		}
		maps.DeleteFunc(w.holds, func(seq uint64, _ time.Duration) bool { return !w.listed[seq] })
		clear(w.listed)
	case *api.SessionRequest_SetTtl:
		w.shorter[r.SetTtl.Seq] = askedTTL{time.Duration(r.SetTtl.TtlNanos), w.clock()}
	}
}

func (w *words) gives(seq uint64) {
	w.given[seq] = true
	delete(w.holds, seq)
}

func (w *words) said(r *api.SessionResponse) string {
	switch r := r.Response.(type) {
	case *api.SessionResponse_Answer:
		delete(w.shorter, r.Answer.Seq)
		return w.stands(r.Answer.Standing)
	case *api.SessionResponse_Update:
		return w.stands(r.Update.Standing)
	case *api.SessionResponse_Lease:
		return w.renewed(time.Duration(r.Lease.DeadlineNanos), time.Duration(r.Lease.ClockNanos))
	case *api.SessionResponse_Ended:
		clear(w.holds)
	}
	return ""
}

func (w *words) stands(st *api.Standing) string {
	if st.GetState() != api.Standing_STATE_HELD || w.given[st.Seq] {
		delete(w.holds, st.GetSeq())
		return ""
	}
	v := time.Duration(st.DeadlineNanos)
	if v == 0 { // the agent sends no deadline, so the one that the application knows stays
		return ""
	}
	if _, known := w.holds[st.Seq]; !known && v <= w.clock() {
		return fmt.Sprintf("%s is told at %v that it holds %s until %v", w.to, w.clock(), st.Lock, v)
	}
	w.holds[st.Seq] = v
	return ""
}

// renewed handles a newer holder deadline for all holds. It returns an error if the old holder deadline of a hold had
// passed already: the agent must first tell the application that this hold is lost.
func (w *words) renewed(v, clock time.Duration) string {
	for seq, was := range w.holds {
		if was <= clock {
			return fmt.Sprintf("%s is told at %v of a deadline of %v; that of its hold %d had passed at %v", w.to, clock, v, seq, was)
		}
		w.holds[seq] = max(was, v)
	}
	for _, asked := range w.shorter {
		// A deadline that the agent had queued before it handled the request may be written after it. The client
		// limits that one (SetTTL in session.proto). Virtual time stands still meanwhile, so this excuses the
		// request's own instant.
		if clock > asked.at && v > lease.HolderDeadline(clock, asked.ttl) {
			return fmt.Sprintf("%s is told at %v of a deadline of %v; it had asked for a TTL of %v", w.to, clock, v, asked.ttl)
		}
	}
	return ""
}

// saidWithin is how long after the holder deadline an agent may take to report a loss.
const saidWithin = 20 * time.Millisecond

func (w *words) silent() string {
	for seq, v := range w.holds {
		if clock := w.clock(); clock > v+saidWithin {
			return fmt.Sprintf("%s is not told by %v that its hold %d is lost since %v", w.to, clock, seq, v)
		}
	}
	return ""
}
