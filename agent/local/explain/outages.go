package explain

import (
	"cmp"
	"log/slog"
	"time"
)

const (
	// silenceMin is how long a heartbeat must stay unanswered for an outage, if the link lasts.
	silenceMin = time.Second
	// catchUp is how long after a pause this agent may still be reading what came during it.
	catchUp = 100 * time.Millisecond
	// outagesKept limits the past outages. A wait that outlasts more of them counts the oldest as Wait.
	outagesKept = 64
)

// period is a time with one cause.
type period struct {
	cause    Cause
	from, to time.Duration
}

// outages has the times in which this agent could do nothing for any request. An outage is noticed late, so it
// counts from the leader's last answer.
type outages struct {
	past     []period      // oldest first; they do not overlap
	heard    time.Duration // when the leader last answered
	asked    time.Duration // when the first heartbeat since then was sent, or 0
	linkLost bool          // a link has ended since then

	linksLost       int
	heardOnLostLink time.Duration // the value of heard when the latest link ended
}

func (o *outages) ongoing(now time.Duration) bool {
	return o.linkLost || o.asked != 0 && now-o.asked > silenceMin
}

func (o *outages) add(p period) {
	o.past = append(o.past[max(len(o.past)+1-outagesKept, 0):], p)
}

// BeatSent notes that the leader owes an answer.
func (r *Recorder) BeatSent(now time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.outages.asked = cmp.Or(r.outages.asked, now)
}

// LinkLost notes the end of a link.
func (r *Recorder) LinkLost() {
	r.mu.Lock()
	defer r.mu.Unlock()
	o := &r.outages
	o.linkLost, o.heardOnLostLink = true, o.heard
	o.linksLost++
}

// lostLinks returns how many links have ended, and when the leader last answered on one of them.
func (r *Recorder) lostLinks() (count int, heard time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.outages.linksLost, r.outages.heardOnLostLink
}

// LeaderAnswered notes that a leader works, which ends any outage.
func (r *Recorder) LeaderAnswered(now time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	o := &r.outages
	if o.ongoing(now) {
		o.add(period{NoLeader, o.heard, now})
	}
	o.heard, o.asked, o.linkLost = now, 0, false
}

// Paused notes and logs that this agent has not run for a while.
func (r *Recorder) Paused(from, now time.Duration) {
	r.mu.Lock()
	o := &r.outages
	if o.ongoing(from) {
		o.add(period{NoLeader, o.heard, from})
	}
	o.add(period{AgentPaused, from, now})
	o.heard, o.asked = now, 0
	r.mu.Unlock()
	const message = "this agent was paused, or got no CPU time, or was short of memory"
	if r.allows(kind{message: message, level: slog.LevelWarn}, Subject{}, now) {
		r.log.Warn(message, "gap", (now - from).Round(time.Millisecond))
	}
}

// SentAt estimates when a request was sent that is read now, and was not sent before earliest. It is now, unless
// the request may have waited in its socket during a pause of this agent.
func (r *Recorder) SentAt(earliest, now time.Duration) time.Duration {
	r.mu.Lock()
	defer r.mu.Unlock()
	if last := r.outages.past[len(r.outages.past)-1]; last.cause == AgentPaused && now-last.to < catchUp && earliest < last.to {
		return max(earliest, last.from)
	}
	return now
}

// noLeader reports whether an outage is going on.
func (r *Recorder) noLeader(now time.Duration) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.outages.ongoing(now)
}

// split divides a period that ends now into the outages within it and the rest, which keeps its cause.
func (r *Recorder) split(whole period) (parts []period) {
	r.mu.Lock()
	defer r.mu.Unlock()
	at := whole.from
	until := func(to time.Duration, c Cause) {
		if to = min(to, whole.to); to > at {
			parts, at = append(parts, period{c, at, to}), to
		}
	}
	for _, p := range r.outages.past {
		until(p.from, whole.cause)
		until(p.to, p.cause)
	}
	if r.outages.ongoing(whole.to) {
		until(r.outages.heard, whole.cause)
		until(whole.to, NoLeader)
	}
	until(whole.to, whole.cause)
	return parts
}
