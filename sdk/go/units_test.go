package raftlock

import (
	"errors"
	"strings"
	"testing"
	"time"
)

func TestDurationWithoutItsUnitIsRefused(t *testing.T) {
	for name, call := range map[string]func(t *testing.T, c *Client, d time.Duration) error{
		"WithHoldAtLeast": func(t *testing.T, c *Client, d time.Duration) error {
			return errorOf(c.TryLock(t.Context(), "a", WithHoldAtLeast(d)))
		},
		"WithHoldAtMost": func(t *testing.T, c *Client, d time.Duration) error {
			return errorOf(c.Lock(t.Context(), "a", WithHoldAtMost(d)))
		},
		"WithHoldAtMost in LockAll": func(t *testing.T, c *Client, d time.Duration) error {
			return errorOf(c.LockAll(t.Context(), []string{"a"}, WithHoldAtMost(d)))
		},
		"Extend": func(t *testing.T, c *Client, d time.Duration) error {
			l := granted(t)(c.Lock(t.Context(), "a"))
			defer l.StartUnlock()
			return l.Extend(d)
		},
		"WithGrace": func(_ *testing.T, _ *Client, d time.Duration) error { return errorOf(NewClient(WithGrace(d))) },
		"HoldAtLeast of a plain lock": func(_ *testing.T, _ *Client, d time.Duration) error {
			return PlainAcquire{Lock: "a", HoldAtLeast: d}.validate()
		},
	} {
		t.Run(name, func(t *testing.T) {
			withClient(t, func(t *testing.T, _ *fakes, c *Client, _ *logBook) {
				for _, d := range []time.Duration{300, 600_000} {
					err := call(t, c, d)
					if !errors.Is(err, ErrInvalid) || !strings.Contains(err.Error(), strings.Fields(name)[0]) ||
						!strings.Contains(err.Error(), "at least 1ms, got "+d.String()) {
						t.Errorf("%v: %v", d, err)
					}
				}
				if err := call(t, c, time.Millisecond); err != nil {
					t.Errorf("1ms: %v", err)
				}
			})
		})
	}
}
