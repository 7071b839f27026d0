package sim

import (
	"context"
	"errors"
	"math/rand/v2"
	"time"

	"github.com/raftlock/raftlock/fsm/command"
	raftlock "github.com/raftlock/raftlock/sdk/go"
)

// The locks that the applications of a schedule take in every way: alone, shared, with permits
// and for a minimum time.
const (
	mixedPrefix = "mixed/"
	mixedLock   = mixedPrefix + "lock"
	jobLock     = mixedPrefix + "job"
)

// mix takes one of these locks, and releases it after a short time.
func (s *Schedule) mix(a *App, rng *rand.Rand) {
	ctx, cancel := context.WithTimeout(s.stop, 100*time.Millisecond+s.pace*time.Duration(rng.Int64N(int64(6*time.Second))))
	defer cancel()
	var h *Handle
	var err error
	way := rng.IntN(10)
	switch {
	case way < 2:
		h, err = a.Lock(ctx, mixedLock, raftlock.WithPriority(int32(rng.IntN(2))))
	case way < 6:
		h, err = a.RLock(ctx, mixedLock)
	case way < 8:
		h, err = a.Lock(ctx, mixedLock, raftlock.WithPermits(2+rng.IntN(2)))
	default:
		least := raftlock.WithHoldAtLeast(time.Millisecond + time.Duration(rng.Int64N(int64(6*time.Second))))
		h, err = a.TryLock(ctx, jobLock, least)
	}
	if err != nil {
		s.failed(a, ctx, err)
		s.rest(rng, 200*time.Millisecond)
		return
	}
	s.c.Checks.count("mixed")
	if way < 6 {
		s.convert(h, rng)
	}
	s.hold(h, rng)
}

// convert makes a writer a reader, or the other way round, some times.
func (s *Schedule) convert(h *Handle, rng *rand.Rand) {
	for range rng.IntN(3) {
		do := h.Downgrade
		if h.Lock.Shared() {
			do = h.Upgrade
		}
		ctx, cancel := context.WithTimeout(s.stop, time.Duration(1+rng.IntN(5000))*time.Millisecond)
		err := do(ctx)
		cancel()
		if errors.Is(err, raftlock.ErrHeld) {
			s.c.Checks.count("upgrades refused")
		}
		s.rest(rng, 300*time.Millisecond)
	}
}

// plainTerms says how a caller without a session takes the mixed lock. One owner always takes
// it in the same way, because its requests share one hold.
func plainTerms(owner string) *command.Terms {
	return &command.Terms{Mode: command.Mode_MODE_PERMIT, Permits: uint32(1 + len(owner)%3)}
}

// contestedLock returns a lock for which many compete.
func (s *Schedule) contestedLock(rng *rand.Rand) string {
	if n := rng.IntN(8); n < 2 {
		return []string{mixedLock, jobLock}[n]
	}
	return s.lockName(rng)
}
