package raftlock

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlock/raftlock/tests/helpers/needs"
)

func TestWaitForItsOwnHoldIsLogged(t *testing.T) {
	withClient(t, func(t *testing.T, a *fakes, c *Client, log *logBook) {
		a.current.Load().OtherTakes("theirs")
		held := granted(t)(c.Lock(t.Context(), "mine"))
		nested := granted(t)(c.Lock(t.Context(), "nested"))
		for _, step := range []struct {
			ctx      context.Context
			name     string
			wait     time.Duration
			warnings int
		}{
			{t.Context(), "theirs", time.Minute, 0},
			{t.Context(), "mine", ownHoldAfter - 1, 0},
			{t.Context(), "mine", time.Minute, 1},
			{t.Context(), "mine", time.Minute, 1},
			{nested.Context(), "nested", 2 * nestedAfter, 2},
		} {
			ctx, cancel := context.WithTimeout(step.ctx, step.wait)
			_, _ = c.Lock(ctx, step.name)
			cancel()
			if got := strings.Count(log.String(), "holds itself"); got != step.warnings {
				t.Errorf("after waiting %v for %q: %d warnings, want %d", step.wait, step.name, got, step.warnings)
			}
		}
		if !log.has("holds itself", "lock=mine") {
			t.Errorf("the lock is not named: %s", log)
		}
		if !log.has("another goroutine", "without Unlock", "LockAgain") {
			t.Errorf("a likely cause is not named: %s", log)
		}
		if got, want := fmt.Sprintf("%v %+v", held, held.session), fmt.Sprintf(`lock "mine" session %x`, held.session.id); got != want {
			t.Errorf("printed as %s", got)
		}
	})
}

// The session gets the lock only after each waiter's first check.
func TestManyWaitersCheckLessOften(t *testing.T) {
	needs.Slow(t)
	for waiters, want := range map[int]time.Duration{2: 15 * time.Second, 1000: 15 * time.Second, 3000: 20 * time.Second} {
		withClient(t, func(t *testing.T, a *fakes, c *Client, log *logBook) {
			a.current.Load().OtherTakes("hot")
			began := time.Now()
			for range waiters {
				go func() { _, _ = c.Lock(t.Context(), "hot") }()
			}
			time.Sleep(ownHoldAfter + time.Second)
			a.current.Load().OtherLeaves("hot")
			for !log.has("holds itself") && time.Since(began) < time.Minute {
				time.Sleep(time.Second)
				synctest.Wait()
			}
			if got := time.Since(began); got != want {
				t.Errorf("with %d waiters, the warning came after %v, want %v", waiters, got, want)
			}
		})
	}
}
