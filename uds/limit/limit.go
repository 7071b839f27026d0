package limit

import (
	"fmt"
	"log/slog"
	"math"
	"sync"
	"time"

	"golang.org/x/time/rate"
)

// Off as the value of a limit means that there is no limit.
const Off = -1

// Default limits. They are far above what one user of a host needs.
const (
	RateDefault       = 20_000
	BurstDefault      = 40_000
	ConcurrentDefault = 1024
)

// concurrentLater is the retry delay for an identity with too many requests in flight.
const concurrentLater = 100 * time.Millisecond

// Config has the limits of each identity. Each must be 1 or more, or Off. If Burst is
// Off, Rate must be too.
type Config struct {
	// Rate is the number of requests per second. Renewals are counted separately, with
	// the same limit.
	Rate int
	// Burst is the size of the token bucket: how many requests may exceed the rate.
	Burst int
	// Concurrent is the number of requests that may be in flight, including those
	// that wait for a lock.
	Concurrent int
	// Log gets a line about refusals by Rate, at most once a minute for each identity. It may be nil.
	Log *slog.Logger
}

// Limiter applies the limits to each identity. New makes one. The command and pid that its methods take
// are those of the calling process, or zero if unknown. They are only for the log.
type Limiter struct {
	c  Config
	mu sync.Mutex // guards the rest
	// of is keyed by identity. Entries take a few hundred bytes and are never removed.
	of map[string]*counts
}

// counts has one identity's token buckets and its number of requests in flight.
type counts struct {
	identity           string
	requests, renewals *rate.Limiter
	concurrent         int
	census             *census   // nil, except in the second after a refusal
	loggedAt           time.Time // when the last census ended
}

// New makes a Limiter.
func New(c Config) *Limiter { return &Limiter{c: c, of: make(map[string]*counts)} }

// Limits describes the limit on the rate, for the error of a request that Admit or Renew has refused.
func (l *Limiter) Limits() string {
	return fmt.Sprintf("one user may make %d requests per second (--limit-rate) in bursts of up to %d (--limit-burst)", l.c.Rate, l.c.Burst)
}

// Enter asks whether a request may begin. If reached is "", leave must be called once, when the request has ended.
// Otherwise reached describes the limit that refuses the request, and later says when to try again.
func (l *Limiter) Enter(identity, command string, pid int32) (leave func(), later time.Duration, reached string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	n, from := l.find(identity), process{command, pid}
	if l.c.Concurrent != Off && n.concurrent >= l.c.Concurrent {
		n.count(n.requests, from)
		return nil, concurrentLater, fmt.Sprintf("one user may have %d requests in flight (--limit-concurrent), "+
			"which includes open watches and waits without a session (one watch with a prefix can replace many)", l.c.Concurrent)
	}
	if later, ok := l.take(n, n.requests, from); !ok {
		return nil, later, l.Limits()
	}
	n.concurrent++
	return func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		n.concurrent--
	}, 0, ""
}

// Admit counts a request against the rate only. It is for requests on a session's
// stream, because the session limits how many are in flight.
func (l *Limiter) Admit(identity, command string, pid int32) (later time.Duration, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	n := l.find(identity)
	return l.take(n, n.requests, process{command, pid})
}

// Renew applies the rate limit to a renewal. Renewals have their own token bucket, so other
// requests cannot starve them.
func (l *Limiter) Renew(identity, command string, pid int32) (later time.Duration, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	n := l.find(identity)
	return l.take(n, n.renewals, process{command, pid})
}

// take takes one token from a bucket of n. If there is none, it takes nothing, and returns
// how long the request has to wait for the next one. The caller holds mu.
func (l *Limiter) take(n *counts, bucket *rate.Limiter, from process) (later time.Duration, ok bool) {
	n.count(bucket, from)
	now := time.Now()
	r := bucket.ReserveN(now, 1)
	if later = r.DelayFrom(now); later > 0 {
		r.CancelAt(now)
		l.noteRefusal(n, bucket, from)
		return later, false
	}
	return 0, true
}

// find returns the counts of an identity. The caller holds mu.
func (l *Limiter) find(identity string) *counts {
	n := l.of[identity]
	if n == nil {
		limit, burst := rate.Limit(l.c.Rate), l.c.Burst
		if l.c.Rate == Off {
			limit, burst = rate.Inf, math.MaxInt
		}
		n = &counts{identity: identity, requests: rate.NewLimiter(limit, burst), renewals: rate.NewLimiter(limit, burst)}
		l.of[identity] = n
	}
	return n
}
