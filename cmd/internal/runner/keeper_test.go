//go:build linux && !portable

package runner

import (
	"testing"
	"time"
)

// If an answer came late, little of the lease is left. The next renewal must come before its end.
func TestRenewalAfterALateAnswer(t *testing.T) {
	k := BackgroundHolder{TTL: 30 * time.Second}
	for left, want := range map[time.Duration]time.Duration{
		time.Minute:      10 * time.Second, // raftlock renew has raised the TTL
		29 * time.Second: 9 * time.Second,
		5 * time.Second:  0,
		-time.Second:     0,
	} {
		if got := k.untilRenewal(time.Hour+left, time.Hour); got != want {
			t.Errorf("%v are left: the next renewal comes after %v, want %v", left, got, want)
		}
	}
}
