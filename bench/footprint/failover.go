package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"regexp"
	"strconv"
	"time"

	raftlock "github.com/raftlock/raftlock/sdk/go"
)

var leading = regexp.MustCompile(`msg="serving as leader".* term=(\d+)`)

// failover gives each agent that does not vote a holder, and kills the leader again and again.
func (b *bench) failover(ctx context.Context, s system) error {
	c, err := newCluster(s, b.dir, b.keyFile)
	if err != nil {
		return err
	}
	defer c.kill()
	if err := c.add(ctx, voters); err != nil {
		return err
	}
	var holders holders
	defer holders.close(ctx)
	for len(c.agents) < b.agents {
		first := len(c.agents)
		if err := c.add(ctx, min(5*batch, b.agents-first)); err != nil {
			return err
		}
		for i := first; i < len(c.agents); i++ {
			if err := holders.add(ctx, c.socket(i), b.ttl, agentName(i)); err != nil {
				return fmt.Errorf("holder %d of %s: %w", i, c.name, err)
			}
		}
	}
	if err := errors.Join(sleep(ctx, b.settle), b.observe(ctx, b.duration, c)); err != nil {
		return err
	}
	for range b.kills {
		leader := c.leader()
		_ = c.agents[leader].Process.Kill()
		_ = c.agents[leader].Wait() // it reports the signal
		if took, err := timedAcquire(ctx, holders.sessions[len(holders.sessions)-1]); err == nil {
			b.table.add("seconds from the leader's death to a grant", c.name, took.Seconds())
		} else {
			b.table.add("acquires that failed after the leader's death", c.name, 1)
		}
		// A lock that is not renewed is lost by then. The leader comes back afterwards, as on a failed host.
		if err := errors.Join(sleep(ctx, b.ttl+time.Second), c.start(leader), sleep(ctx, 3*time.Second)); err != nil {
			return err
		}
	}
	b.table.add("locks held", c.name, float64(len(holders.locks)))
	b.table.add("locks lost", c.name, float64(holders.lost()))
	return ctx.Err()
}

// leader returns the voter that has led the highest term.
func (c *cluster) leader() (leader int) {
	highest := 0
	for i := range min(members, len(c.agents)) {
		for _, match := range leading.FindAllSubmatch(c.log(i), -1) {
			if term, _ := strconv.Atoi(string(match[1])); term > highest {
				leader, highest = i, term
			}
		}
	}
	return leader
}

// holders are sessions that keep locks.
type holders struct {
	sessions []*raftlock.Session
	locks    []*raftlock.Lock
}

func (h *holders) add(ctx context.Context, socket string, ttl time.Duration, names ...string) error {
	ctx, cancel := context.WithTimeout(ctx, joinTimeout)
	defer cancel()
	s, err := raftlock.NewSession(ctx, raftlock.WithSocket(socket), raftlock.WithTTL(ttl), raftlock.WithLogger(slog.New(slog.DiscardHandler)))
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
	l, err := s.Lock(ctx, "timed")
	took := time.Since(start)
	if err != nil {
		return 0, err
	}
	return took, l.Unlock(ctx)
}
