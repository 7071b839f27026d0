package leader

import (
	"testing"
	"time"

	"github.com/raftlock/raftlock/agent/link/linkpb"
)

// A leader begins at entry 5,000, and applies 10,000 a second.
func TestLag(t *testing.T) {
	for _, c := range []struct {
		name             string
		after            time.Duration
		applied          uint64
		catchingUp, lags bool
	}{
		{"a new leader gives it time", 2 * time.Second, 10, false, false},
		{"but not for long", 3 * time.Second, 4_999, false, true},
		{"and not if it lagged before", 0, 4_999, true, true},
		{"it has all that the new leader has", 0, 5_000, true, false},
		{"it lacks many entries, all of them young", 10 * time.Second, 75_000, false, false},
		{"it lacks an old one", 10 * time.Second, 74_999, false, true},
		{"it has lagged, and is just within the limit", 10 * time.Second, 76_000, true, true},
		{"it is well within it", 10 * time.Second, 90_000, true, false},
	} {
		p := newProgress(0, 5_000)
		for now := time.Duration(0); now <= c.after; now += time.Millisecond {
			p.add(now, 5_000+10*uint64(now.Milliseconds()))
		}
		if lags := p.lags(&linkpb.Beat{Applied: c.applied, CatchingUp: c.catchingUp}, c.after); lags != c.lags {
			t.Errorf("%s: lags is %t", c.name, lags)
		}
		if len(p.samples) > int(lagMax/sampleEvery)+1 {
			t.Errorf("%s: %d samples are kept", c.name, len(p.samples))
		}
	}
}
