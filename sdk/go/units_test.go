package raftlock

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

func TestDurationWithoutItsUnitIsWarnedOfOnce(t *testing.T) {
	// Results are ignored where the lock may be lost at once, or the fake agent lacks the call.
	for name, call := range map[string]func(t *testing.T, c *Client, lock string, d time.Duration){
		"WithHoldAtLeast": func(t *testing.T, c *Client, lock string, d time.Duration) {
			if _, err := c.TryLock(t.Context(), lock, WithHoldAtLeast(d)); err != nil {
				t.Error(err)
			}
		},
		"WithHoldAtMost": func(t *testing.T, c *Client, lock string, d time.Duration) {
			_, _ = c.Lock(t.Context(), lock, WithHoldAtMost(d))
		},
		"WithHoldAtMost in LockAll": func(t *testing.T, c *Client, lock string, d time.Duration) {
			_, _ = c.LockAll(t.Context(), []string{lock}, WithHoldAtMost(d))
		},
		"Extend": func(t *testing.T, c *Client, lock string, d time.Duration) {
			l, err := c.Lock(t.Context(), lock)
			if err != nil {
				t.Fatal(err)
			}
			_ = l.Extend(d)
		},
		"WithGrace": func(t *testing.T, c *Client, _ string, d time.Duration) {
			if _, err := c.cfg.apply([]Option{WithGrace(d)}); err != nil {
				t.Error(err)
			}
		},
		"PlainAcquire.HoldAtLeast": func(t *testing.T, c *Client, lock string, d time.Duration) {
			_, _ = c.Acquire(t.Context(), PlainAcquire{Lock: lock, Owner: "me", HoldAtLeast: d})
		},
	} {
		t.Run(name, func(t *testing.T) {
			withClient(t, func(t *testing.T, _ *fakes, c *Client, log *logBook) {
				for _, d := range []time.Duration{0, time.Millisecond, 300, 600_000} {
					call(t, c, fmt.Sprint(d), d)
				}
				want := strings.Fields(name)[0] + " is only 300ns"
				if !log.has("WARN", want) || strings.Count(log.String(), " is only ") != 1 {
					t.Errorf("want one warning with %q, got:\n%s", want, log)
				}
			})
		})
	}
}
