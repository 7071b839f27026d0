package lease

import (
	"math"
	"time"
)

// Deadline returns the leader deadline of a session: base + 1.01 TTL, rounded up, and capped at the
// largest Duration. base is when the leader last received a renewal for the session. With base 100
// s and a TTL of 10 s, the result is 110.1 s.
//
// The holder deadline comes before the leader deadline if every clock drifts by at most 1%. In true
// time, the leader deadline is at least one TTL after the renewal arrived, and the holder deadline
// is at most 0.98/0.99 TTL after the renewal was sent.
func Deadline(base, ttl time.Duration) time.Duration {
	return addCapped(base, span(ttl))
}

// HolderDeadline returns the holder deadline, on the clock of the holder's own host: sent + 0.98
// TTL, rounded down. sent is when the renewing message was sent for the first time. Example: with
// sent 100 s and a TTL of 10 s, the result is 109.8 s.
func HolderDeadline(sent, ttl time.Duration) time.Duration {
	return addCapped(sent, ttl-ttl/50-min(ttl%50, 1))
}

// span returns 1.01 TTL, rounded up: the time from a renewal to the leader deadline.
func span(ttl time.Duration) time.Duration {
	return addCapped(ttl, ttl/100+min(ttl%100, 1))
}

// addCapped returns at + span, or the largest Duration if the sum is larger. span must
// not be negative.
func addCapped(at, span time.Duration) time.Duration {
	if at > math.MaxInt64-span {
		return math.MaxInt64
	}
	return at + span
}
