package leader

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlock/raftlock/fsm"
	"github.com/raftlock/raftlock/fsm/command"
	"github.com/raftlock/raftlock/tests/helpers/needs"
)

func (v *voter) takePlain(lock string, ttl time.Duration) {
	v.apply(&command.Command{Kind: &command.Command_PlainAcquire{PlainAcquire: &command.PlainAcquire{
		Owner: "o", Lock: lock, TtlNanos: uint64(ttl), Identity: "uid:1",
	}}})
}

// entriesIn returns how many entries are applied in the given time from now on.
func (v *voter) entriesIn(d time.Duration) uint64 {
	before := v.lastApplied()
	time.Sleep(d)
	return v.lastApplied() - before
}

func (v *voter) lastApplied() (index uint64) {
	v.node.Inspect(func(s *fsm.State) { index = s.Index() })
	return index
}

func TestTicksOnlyWhileNeeded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		v := newVoter(t)
		v.start()
		defer v.stop()
		if n := v.entriesIn(time.Minute); n != 0 {
			t.Errorf("an idle cluster wrote %d entries", n)
		}
		acquired := v.lastApplied() + 1 // a tick can be applied before takePlain returns
		v.takePlain("x", 20*time.Second)
		time.Sleep(5*tickInterval + time.Second)
		if n := v.lastApplied() - acquired; n != 2+5 {
			t.Errorf("%d ticks, want two at once and then five", n)
		}
		v.freedAfter("x", time.Now())
		if n := v.entriesIn(time.Minute); n != 0 {
			t.Errorf("%d entries after the lock has ended", n)
		}
	})
}

// The former leader may have logged a tick a moment ago.
func TestTicksOfANewLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		v := newVoter(t)
		v.start()
		defer func() { v.stop() }()
		v.takePlain("x", time.Minute)
		v.stop()
		v.start()
		if n := v.entriesIn(tickInterval - time.Millisecond); n != 0 {
			t.Errorf("%d ticks in the first interval", n)
		}
		if n := v.entriesIn(time.Second); n != 1 {
			t.Errorf("%d ticks after it", n)
		}
	})
}

// The only voter cannot know whether its disk has lost a renewal, so a plain lock gets its whole
// TTL after a restart. A minimum time goes on, however briefly each leader lasts.
func TestRestartsOfTheOnlyVoter(t *testing.T) {
	needs.Slow(t)
	synctest.Test(t, func(t *testing.T) {
		const long, restarts = 100 * time.Second, 8
		v := newVoter(t)
		v.start()
		defer func() { v.stop() }()
		taken := time.Now()
		v.takeKept("job", long)
		v.takePlain("x", long)
		time.Sleep(30 * time.Second)
		most := long + (2+restarts)*tickInterval
		for range restarts {
			time.Sleep(7 * time.Second)
			stopped := time.Now()
			v.stop()
			v.start()
			most += time.Since(stopped)
		}
		restarted := time.Now()
		if !v.taken("job") {
			t.Fatalf("the minimum time is over after %v", time.Since(taken))
		}
		if after := time.Since(taken); after+v.freedAfter("job", restarted) > most || time.Since(taken) < long {
			t.Errorf("the minimum time is over after %v, want %v to %v", time.Since(taken), long, most)
		}
		if after := v.freedAfter("x", restarted); after < long {
			t.Errorf("the plain lock is free %v after the last restart", after)
		}
	})
}

// Tokens that are far ahead of the clock jump no more. Plain leases must start again all the same.
func TestRestartWithoutAJump(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		v := newVoter(t)
		v.start()
		defer func() { v.stop() }()
		v.apply(&command.Command{Kind: &command.Command_JumpTokens{JumpTokens: &command.JumpTokens{UnixSeconds: 3 << 30}}})
		v.takePlain("x", 20*time.Second)
		time.Sleep(15 * time.Second)
		v.stop()
		v.start()
		if after := v.freedAfter("x", time.Now()); after < 20*time.Second {
			t.Errorf("free %v after the restart", after)
		}
		v.node.Inspect(func(s *fsm.State) {
			if s.Token() != 3<<51+1 {
				t.Errorf("the token counter has jumped to %d", s.Token())
			}
		})
	})
}
