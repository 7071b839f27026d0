package main

import (
	"context"
	"crypto/rand"
	"log/slog"
	"time"

	raftlock "github.com/raftlock/raftlock/sdk/go"
)

// holders are sessions that keep locks.
type holders struct {
	sessions []*raftlock.Session
	locks    []*raftlock.Lock
}

func (h *holders) add(ctx context.Context, socket string, ttl time.Duration, names ...string) error {
	ctx, cancel := context.WithTimeout(ctx, joinTimeout)
	defer cancel()
	s, err := raftlock.NewSession(ctx, raftlock.WithSocket(socket), raftlock.WithGrace(0), raftlock.WithTTL(ttl), raftlock.WithLogger(slog.New(slog.DiscardHandler)))
	if err != nil {
		return err
	}
	h.sessions = append(h.sessions, s)
	for _, name := range names {
		l, err := s.Lock(ctx, name)
		if err != nil {
			return err
		}
		h.locks = append(h.locks, l)
	}
	return nil
}

func (h *holders) lost() (n int) {
	for _, l := range h.locks {
		if l.Context().Err() != nil {
			n++
		}
	}
	return n
}

func (h *holders) close(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	for _, s := range h.sessions {
		_ = s.Close(ctx) // the cluster is killed anyway
	}
}

// timedAcquire takes and releases a free lock, and returns how long the acquire took.
func timedAcquire(ctx context.Context, s *raftlock.Session) (time.Duration, error) {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	start := time.Now()
	l, err := s.Lock(ctx, "timed/"+rand.Text())
	took := time.Since(start)
	if err != nil {
		return 0, err
	}
	return took, l.Unlock(ctx)
}
