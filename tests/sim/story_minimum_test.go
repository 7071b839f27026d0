package sim

import (
	"context"
	"testing"
	"time"

	"github.com/raftlock/raftlock/fsm/command"
	"github.com/raftlock/raftlock/tests/helpers/needs"
)

const yearMillis = command.MinimumNanosMax / 1e6

// A holder shortens its minimum time, and something breaks on the way. The hold and its token stay,
// and the lock is free when the new time is over. The checker least notices if that is too early.
func TestStoryMinimumTimeChangesWhileLinksBreak(t *testing.T) {
	needs.Also(t, "race")
	story(t, func(c *Cluster) {
		ctx := context.Background()
		a := c.openLines(c.Forwarders[0], "a")
		const least = 20 * time.Second
		for _, fault := range []frameFault{
			{"", "a/set_minimum", Cut},
			{"", "link-up/propose/set_minimum", Cut},
			{"", "link-up/propose/set_minimum", RestartFrom},
			{"link-up/propose/set_minimum", "link-down/proposed", Cut},
			{"link-up/propose/set_minimum", "link-down/proposed", RestartFrom},
			{"link-up/propose/set_minimum", "link-down/proposed", RestartTo},
			{"", "a-down/converted", Cut},
			{"", "a-down/converted", RestartFrom},
		} {
			l := c.lockByLines(a, line{Name: "x", HoldAtLeast: new(int(yearMillis))})
			struck := c.strike(fault)
			if reason := l.change(ctx, int(least.Milliseconds())); reason != "OK" || !struck() || !l.Valid() {
				c.Fatal("%v at %s: %v; the answer is %q, valid: %v", fault.action, fault.kind, struck(), reason, l.Valid())
			}
			l.release(ctx, "")
			time.Sleep(least - time.Second)
			if token := c.token("x"); token != l.token {
				c.Fatal("%v at %s: the lock has token %d, want %d", fault.action, fault.kind, token, l.token)
			}
			c.Wait(2*time.Second, "the new time is over", func() bool { return c.token("x") == 0 })
		}
		c.W.OnFrame(nil)
	}, threeVotersAndAForwarder)
}
