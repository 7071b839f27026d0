package hraft

import (
	"sync"
	"time"
)

const (
	// repeatsEvery is how often the same line about the same peer is logged: a
	// voter that is down for a day must not fill the disk.
	repeatsEvery = time.Minute
	// repeatsMax limits the table. If it is full, further lines share one entry.
	repeatsMax = 256
)

// repeating lists the messages to rate-limit. raft repeats them while a peer is unreachable, or
// while a removed peer keeps running (0.1.0 does not notice its own removal). Messages about this
// server's terms, votes and elections are always logged.
var repeating = map[string]bool{
	"failed to appendEntries to":     true,
	"failed to heartbeat to":         true,
	"failed to install snapshot":     true,
	"failed to make requestVote RPC": true,
	"failed to send snapshot to":     true,

	"rejecting pre-vote request since node is not in configuration": true,
}

// repeats counts the repeating lines of a log. It is safe for concurrent use.
type repeats struct {
	mu     sync.Mutex // guards the rest
	logged map[repeat]*tally
}

type repeat struct{ msg, peer string }

// tally says when a line was logged last, and how often it was suppressed since.
type tally struct {
	last       time.Time
	suppressed int
}

func newRepeats() *repeats { return &repeats{logged: make(map[repeat]*tally)} }

// take reports whether a line may be logged now, and how many like it were
// suppressed since the last one.
func (r *repeats) take(k repeat) (suppressed int, ok bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	now := time.Now()
	t := r.logged[k]
	if t == nil {
		if len(r.logged) >= repeatsMax {
			r.forget(now)
		}
		if len(r.logged) >= repeatsMax {
			k = repeat{}
			t = r.logged[k]
		}
	}
	if t == nil {
		r.logged[k] = &tally{last: now}
		return 0, true
	}
	if now.Sub(t.last) < repeatsEvery {
		t.suppressed++
		return 0, false
	}
	suppressed = t.suppressed
	t.last, t.suppressed = now, 0
	return suppressed, true
}

// forget drops entries older than repeatsEvery, and their suppressed counts.
func (r *repeats) forget(now time.Time) {
	for k, t := range r.logged {
		if now.Sub(t.last) >= repeatsEvery {
			delete(r.logged, k)
		}
	}
}
