package uplink

import "time"

// The number of acquires that a part may have in flight. windowMax is half of the leader's queue.
const (
	windowMin   = 16
	windowFirst = 256
	windowMax   = 2048
	// A new window also has room for one round trip at farRate acquires a second, so that distance does not slow a burst.
	farRate = 1000
)

// How long acquires may queue at the leader.
const (
	delayUsual = 150 * time.Millisecond
	delayMax   = 2500 * time.Millisecond
)

// window limits the acquires that one part has in flight, so that the others wait in this agent. There it
// costs nothing if their callers give up. In the leader's queue, it would cost two commands, and delay every host.
//
// The window grows while answers come nearly as fast as the fastest did, and shrinks while they are slower.
// The zero value is the window of a new link.
type window struct {
	inFlight int
	size     float64       // 0: no answer has come yet
	fastest  time.Duration // of the acquires that were committed
	// extra is added to delayUsual if even the smallest window is slow. The cause is then not this agent's load,
	// but a slow disk for example, and a small window would only lower the throughput.
	extra time.Duration
	// patience estimates the callers' timeout from those that gave up lately. It is 0 if none did.
	patience time.Duration
}

// HasRoom reports whether another acquire may be sent.
func (w *window) HasRoom() bool { return w.inFlight < int(w.limit()) }

func (w *window) limit() float64 {
	if w.size == 0 {
		return windowFirst
	}
	return w.size
}

// Sent counts an acquire that was sent.
func (w *window) Sent() { w.inFlight++ }

// GaveUp notes that a caller has given up on an unanswered acquire after this time.
func (w *window) GaveUp(waited time.Duration) { w.patience = max(waited, w.patience-w.patience/8) }

// Refused counts the answer to an acquire that was not committed, whose speed says nothing.
func (w *window) Refused() { w.inFlight-- }

// Committed counts the answer to an acquire that came after took. backlog is true if others wait for room.
func (w *window) Committed(took time.Duration, backlog bool) {
	if w.size == 0 || took < w.fastest {
		w.fastest = took
	}
	first := min(windowFirst+farRate*w.fastest.Seconds(), windowMax)
	if w.size == 0 {
		w.size = first
	}
	// An acquire may have to wait for the log entry before its own, so far voters are allowed more.
	delay, allowed := took-w.fastest, delayUsual+w.fastest/2
	switch {
	case delay < allowed:
		w.extra = 0
	case w.size == windowMin:
		w.extra = max(w.extra, 2*delay-allowed)
	}
	w.extra = min(w.extra, max(w.longestDelay()-allowed, 0))

	// This changes the window by up to a half in each round trip.
	change := max(1-float64(delay)/float64(allowed+w.extra), -1) / 2
	w.size = min(max(w.size+change, windowMin), windowMax)
	if !backlog { // room that is not used says nothing about the leader
		w.size, w.patience = min(w.size, max(first, 2*float64(w.inFlight))), 0
	}
	w.inFlight--
}

// longestDelay returns the most delay to allow: half of the callers' timeout, up to delayMax.
func (w *window) longestDelay() time.Duration {
	if w.patience == 0 {
		return delayMax
	}
	return min(w.patience/2, delayMax)
}
