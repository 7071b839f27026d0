package uplink

import (
	"cmp"
	"time"
)

// The number of acquires that a part may have in flight. windowMax is half of the leader's queue.
const (
	windowMin   = 16
	windowSmall = 64 // below this, slow answers can raise a slow link's round trip
	windowFirst = 256
	windowMax   = 2048
	// A new window also has room for one round trip at farRate acquires a second, so that distance does not slow a burst.
	farRate = 1000
)

// delayUsual is how long acquires may queue on their way to the log and back. If replication takes much longer, they
// may queue for longer too, up to delayMax: slow commits make large entries, which take long to apply even
// below the capacity.
const (
	delayUsual = 150 * time.Millisecond
	delayMax   = 400 * time.Millisecond
)

// window limits the acquires that one part has in flight, so that the others wait in this agent. There it
// costs nothing if their callers give up. In the leader's queue, it would cost two commands, and delay every host.
//
// The window shrinks while acquires queue for longer than they may, and otherwise grows. Waiting for disks or the
// network is not queueing, because a smaller window would not shorten it. The zero value is the window of a new link.
type window struct {
	size      float64       // 0: no answer has come yet
	roundTrip time.Duration // to the leader and back, without queueing
}

// timing says where the time of a committed acquire went.
type timing struct {
	onLink      time.Duration // to the leader and back
	queued      time.Duration // at the leader, for want of capacity
	replication time.Duration // at the leader, waiting for disks and other voters
	ahead       int           // how many acquires were in flight when it was sent
}

func (w *window) limit() int {
	if w.size == 0 {
		return windowFirst
	}
	return int(w.size)
}

// committed adapts the window to an answer. backlog is true if acquires wait for room.
func (w *window) committed(t timing, inFlight int, backlog bool) {
	w.estimateRoundTrip(t)
	first := windowFirst + farRate*(w.roundTrip+t.replication).Seconds()
	w.size = cmp.Or(w.size, first)
	delay := t.queued + t.onLink - w.roundTrip
	allowed := min(max(t.replication-delayUsual, delayUsual), delayMax) + w.roundTrip/2

	// This changes the window by up to a half in each round trip.
	change := max(1-float64(delay)/float64(allowed), -1) / 2
	w.size = min(max(w.size+change, windowMin), windowMax)
	if !backlog { // room that is not used says nothing about the leader
		w.size = min(w.size, max(first, 2*float64(inFlight)))
	}
}

// estimateRoundTrip adapts the round trip to an answer. If the estimate is too high, the window misses a queue
// on the link. If it is too low, the window shrinks for nothing.
func (w *window) estimateRoundTrip(t timing) {
	fewAhead := t.ahead < windowMin
	// If the link is slow even with the smallest window, the cause is its route, and not this agent's load.
	rerouted := fewAhead && w.size == windowMin
	// A slow link's estimate may come from one unusually fast answer, so slower answers may raise it.
	// That must stop as the window grows: even the first acquires of a large message wait for all of it.
	mayRise := fewAhead && w.roundTrip > delayUsual && w.size < windowSmall

	if w.size == 0 || rerouted {
		w.roundTrip = t.onLink
	} else if t.onLink < w.roundTrip || mayRise {
		w.roundTrip += (t.onLink - w.roundTrip) / time.Duration(w.size) // slowly, to smooth out jitter
	}
}
