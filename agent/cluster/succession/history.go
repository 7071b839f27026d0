package succession

import (
	"maps"
	"sync"
	"time"
)

const (
	// The back-off doubles from backOffMin to backOffMax. It keeps the leadership from moving in a circle
	// if the successors are no better.
	backOffMin = 5 * time.Second
	backOffMax = time.Minute
	// forgivenAfter is how long a hand-over to a preferred voter is remembered, beyond the wait that it causes.
	forgivenAfter = time.Hour
	// ledSlowlyFor is how long a server reports that it was a slow leader.
	ledSlowlyFor = 10 * time.Minute
)

// History remembers one server's attempts to hand over, and says when it may make the next. All times
// are readings of one clock. Its methods are safe for concurrent use.
type History struct {
	self string // the server's id

	mu sync.Mutex // guards the rest

	// These are about the present term.
	since    map[cause]time.Duration
	tried    [len(rules)]bool   // by reason
	failures map[string]failure // by server id

	// These outlast it.
	backOff pause
	waits   map[string]pause // by server id; see Waits
}

// cause is something that must last for a reason's delay. A preference is about one process of one
// voter, so that a restart begins a new count. The other reasons are about the leader.
type cause struct {
	why         Reason
	incarnation uint64
}

type failure struct {
	count     int
	lastIndex uint64 // of the log, at the last failure
}

type pause struct{ length, until time.Duration }

// NewHistory returns the history of a server that has never led.
func NewHistory(serverID string) *History {
	return &History{self: serverID, failures: make(map[string]failure), waits: make(map[string]pause)}
}

// Elected begins a term as the leader.
func (h *History) Elected() {
	h.mu.Lock()
	defer h.mu.Unlock()
	clear(h.since)
	clear(h.tried[:])
	clear(h.failures)
}

// Followed ends the back-off: this server's agent was connected to another leader, so a successor worked.
func (h *History) Followed() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.backOff = pause{}
}

// Allows reports whether the reason's rule for retries allows a transfer now.
func (h *History) Allows(why Reason, now time.Duration) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.allows(why, now)
}

func (h *History) allows(why Reason, now time.Duration) bool {
	switch why.Retry() {
	case NextTerm:
		return !h.tried[why]
	case WithBackOff:
		return now >= h.backOff.until
	default:
		return true
	}
}

// Due returns the first of the leader's Reasons that is allowed, and has had a successor at each call
// for its whole delay. That delay then begins again. If no reason is due, it returns no successors.
func (h *History) Due(leader Voter, others []Voter, now time.Duration) (due Reason, successors []Voter) {
	h.mu.Lock()
	defer h.mu.Unlock()
	before := h.since
	h.since = make(map[cause]time.Duration)
	for _, why := range Reasons(leader) {
		allowed := len(successors) == 0 && h.allows(why, now)
		for _, v := range Successors(why, others) {
			c, delay := cause{why: why}, rules[why].delay
			if why == Preference {
				c.incarnation, delay = v.Incarnation, v.PreferredAfter()
			}
			since, known := before[c]
			if !known {
				since = now
			}
			if allowed && now-since >= delay {
				due, successors = why, append(successors, v)
			} else {
				h.since[c] = since
			}
		}
	}
	return due, successors
}

// PreferredAfter returns how long this voter must meet the demands of a Preference.
func (v Voter) PreferredAfter() time.Duration { return max(rules[Preference].delay, v.Wait) }

// Tries records that a transfer begins. If the leader resigns instead, to is the zero Voter.
func (h *History) Tries(why Reason, to Voter, now time.Duration) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.tried[why] = true
	if why.Retry() == WithBackOff {
		length := min(max(2*h.backOff.length, backOffMin), backOffMax)
		h.backOff = pause{length, now + length}
	}
	if why == Slow {
		h.waits[h.self] = pause{PreferredAfter, now + ledSlowlyFor}
	}
	if why == Preference {
		length := 2 * to.PreferredAfter()
		h.waits[to.ID] = pause{length, now + length + forgivenAfter}
	}
}

// Failed records that a transfer to a voter has failed, and where the log ended then.
func (h *History) Failed(id string, lastIndex uint64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.failures[id] = failure{h.failures[id].count + 1, lastIndex}
}

// Failures returns how many transfers to a voter have failed in this term. has is the index up to which
// it has the log. Until it has what it lacked at the last failure, its replication may hang, and another
// transfer would only hold up all commits again.
func (h *History) Failures(id string, has uint64) (count int, hangs bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	f := h.failures[id]
	return f.count, has < f.lastIndex
}

// Waits returns the next wait, in nanoseconds, of each preferred voter to which this server has lately
// yielded. Any voter may be the next leader, so the agent sends them with its heartbeats.
//
// A preferred voter may be well only while it does not lead. With a fixed wait it would cause elections
// for ever, and a lease that is longer than the wait would never end. So each hand-over doubles the wait.
//
// A server that was lately a slow leader also lists itself, with the usual wait. Otherwise two preferred
// or near voters that are slow only while they lead would choose each other for ever.
func (h *History) Waits(now time.Duration) map[string]uint64 {
	h.mu.Lock()
	defer h.mu.Unlock()
	maps.DeleteFunc(h.waits, func(_ string, wait pause) bool { return now >= wait.until })
	if len(h.waits) == 0 {
		return nil
	}
	nanos := make(map[string]uint64)
	for id, wait := range h.waits {
		nanos[id] = uint64(wait.length)
	}
	return nanos
}
