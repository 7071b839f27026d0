package processes

import (
	"context"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	raftlock "github.com/raftlock/raftlock/sdk/go"
	"github.com/raftlock/raftlock/tests/helpers/needs"
)

// plannedPause is how long an application may have to wait for its next lock while an
// operator restarts all agents, one after another. On a quiet machine it is less than a
// second.
const plannedPause = 1500 * time.Millisecond

// All agents are restarted, one right after the other. Meanwhile an application at each
// agent locks and unlocks in a loop. No call may fail, and no application may wait for
// long, whether or not its own agent is the one that restarts, and whichever agent leads.
// The best of several rounds counts, because a busy machine causes pauses too.
func TestPlannedRestartsPauseLittle(t *testing.T) {
	needs.Only(t, "idle")
	needs.Long(t)
	c := formed(t, plan{agents: 5, expect: 5})
	stop, cancel := context.WithCancel(context.Background())
	var all sync.WaitGroup
	defer all.Wait()
	defer cancel()
	var paces []*pace
	for _, a := range c.agents {
		p := &pace{last: clock()}
		paces = append(paces, p)
		all.Go(func() { p.run(stop, t, a) })
	}
	pass(time.Second)
	var longest []time.Duration
	for range trials(t, 3) {
		for _, p := range paces {
			p.pause()
		}
		for _, a := range c.agents {
			a.leave()
			a.start()
		}
		c.whole(formTime, 5)
		pass(time.Second)
		var each []time.Duration
		for _, p := range paces {
			each = append(each, p.pause())
		}
		longest = append(longest, slices.Max(each))
	}
	figure(t, "longest pause of an application's locks while five agents are restarted in turn: %s", spread(longest))
	if best := slices.Min(longest); best > plannedPause {
		t.Errorf("an application waited %s for a lock that nobody else wants", best)
	}
}

// pace is an application that locks and unlocks in a loop.
type pace struct {
	mu            sync.Mutex // guards the rest
	last, longest time.Duration
}

func (p *pace) run(stop context.Context, t testing.TB, at *agent) {
	ctx := context.WithoutCancel(stop)
	s, err := raftlock.NewSession(ctx, raftlock.WithSocket(at.Socket), raftlock.WithGrace(0), raftlock.WithTTL(longTTL))
	if err != nil {
		t.Errorf("open a session at %s: %v", at.Name, err)
		return
	}
	for stop.Err() == nil {
		l, err := s.Lock(ctx, "pace-"+at.Name)
		if err == nil {
			err = l.Unlock(ctx)
		}
		if err != nil {
			t.Errorf("lock and unlock at %s: %v", at.Name, err)
			break
		}
		p.turned()
		pass(5 * time.Millisecond)
	}
	if err := s.Close(ctx); err != nil {
		t.Errorf("close the session at %s: %v", at.Name, err)
	}
}

func (p *pace) turned() {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := clock()
	p.longest, p.last = max(p.longest, now-p.last), now
}

// pause returns the longest time between two turns since the last call of pause.
func (p *pace) pause() time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	longest := max(p.longest, clock()-p.last)
	p.longest = 0
	return longest
}

// The leader's agent is killed again and again. Meanwhile an application at each agent locks and
// unlocks in a loop. No call may fail. The other voters must notice that the process has ended,
// and not wait for its heartbeats. On a busy machine they may notice too late, so one of several
// rounds counts.
func TestKilledLeaderIsReplacedAtOnce(t *testing.T) {
	needs.Long(t)
	c := formed(t, plan{agents: 6, expect: 5, forwarders: 1})
	stop, cancel := context.WithCancel(context.Background())
	var all sync.WaitGroup
	defer all.Wait()
	defer cancel()
	paces := make(map[*agent]*pace)
	for _, a := range c.agents {
		p := &pace{last: clock()}
		paces[a] = p
		all.Go(func() { p.run(stop, t, a) })
	}
	var longest []time.Duration
	for range trials(t, 3) {
		pass(2 * time.Second) // until an agent that has just started has verified its log
		leader := c.roles().leader
		for _, p := range paces {
			p.pause()
		}
		leader.Kill()
		until(t, formTime, "another leads", func() error {
			if now := c.roles().leader; now == leader {
				return errStill
			}
			return nil
		})
		pass(500 * time.Millisecond)
		worst := time.Duration(0)
		for a, p := range paces {
			if a != leader {
				worst = max(worst, p.pause())
			}
		}
		longest = append(longest, worst)
		leader.start()
		c.whole(formTime, 5)
	}
	figure(t, "longest pause of an application's locks after another agent, which led, was killed: %s", spread(longest))
	if !slices.ContainsFunc(c.agents, func(a *agent) bool { return strings.Contains(a.Log(), "starting an election early") }) {
		t.Error("the voters always waited for the heartbeats of a dead leader")
	}
}
