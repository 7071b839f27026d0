//go:build linux || darwin

package runner

import (
	"testing"
	"time"
)

func TestLeftoversOverdue(t *testing.T) {
	for _, c := range []struct {
		since, atMost time.Duration
		awaited, want bool
	}{
		{10*time.Minute - 1, 0, true, false},
		{10 * time.Minute, 0, true, true},
		{time.Hour, 2 * time.Hour, true, false},
		{5*time.Second - 1, 0, false, false},
		{5 * time.Second, 0, false, true},
		{5 * time.Second, 2 * time.Hour, false, true},
	} {
		cfg := Config{Linger: DefaultLinger, Terms: Terms{AtMost: c.atMost}}
		if err := cfg.leftoversOverdue(c.since, c.awaited); (err != nil) != c.want {
			t.Errorf("%+v: got %v", c, err)
		}
	}
}
