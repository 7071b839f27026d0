package sim

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftlock/raftlock/consensus"
	"github.com/raftlock/raftlock/fsm/command"
)

// This file has the schedules in which restored disks lose committed entries. Locks promise nothing then, so only
// forkCheck watches.

const (
	// schedulesPerDisaster says that one schedule in so many is of this kind.
	schedulesPerDisaster = 8
	disasterFaults       = 12
)

// DisasterConfig returns the configuration of a cluster for RunDisasters. It takes no snapshots: an agent whose
// snapshot has lost entries waits for an operator.
func DisasterConfig(w *World) ClusterConfig {
	return ClusterConfig{
		Voters: one(w.Rand("voters"), []int{1, 3, 3, 5}), Forwarders: 1, Disasters: true,
		Consensus: func(cfg *consensus.Config) {
			cfg.SnapshotInterval = 24 * time.Hour
			setTimers(cfg, usualTimeout)
		},
	}
}

// disasters are the faults of RunDisasters. Each returns when the voters work again.
var disasters = []fault{
	{"restore and forget", 3, false, (*strike).restoreAndForget},
	{"restart all voters", 1, false, (*strike).restartVoters},
	{"step clocks", 1, false, (*strike).stepClocks},
	{"step clocks back after a restart", 1, false, func(x *strike) {
		voters, by := x.s.c.Voters, one(x.rng, clockSteps)
		stepWalls(voters, by)
		x.restartVoters()
		stepWalls(voters, -by)
	}},
}

var clockSteps = []time.Duration{time.Minute, time.Hour, 30 * 24 * time.Hour}

// RunDisasters restores voters from old backups, between restarts and steps of their wall clocks. Meanwhile callers
// take locks. In the end, each agent must get one.
func RunDisasters(c *Cluster) *Schedule {
	s := &Schedule{c: c, Mode: disaster, pace: 1, Faults: make(map[string]int)}
	s.stop, s.halt = context.WithCancel(context.Background())
	defer s.workers.Wait()
	defer s.halt()
	var plan []*strike
	for n := 1; n <= disasterFaults; n++ {
		x := &strike{s: s, n: n, rng: c.W.Rand(fmt.Sprintf("fault/%d", n))}
		x.of = one(x.rng, sharesOf(disasters))
		plan = append(plan, x)
	}
	defer func() {
		if c.W.tb.Failed() {
			c.W.tb.Logf("%s, %d voters; %s", s.Mode, c.cfg.Voters, table(plan))
		}
	}()
	c.WaitLeader(2 * time.Minute)
	for n, m := range c.Members() {
		s.workers.Go(func() { s.takeTokens(m, c.W.Rand(fmt.Sprint("taker/", n))) })
	}
	s.strike(plan)
	for _, m := range c.Members() {
		c.Wait(time.Minute, "lock for "+m.name, func() bool { return s.takeToken(m, "last", nil) })
	}
	return s
}

// takeTokens takes locks at one agent until the schedule halts, and lets them expire. A quarter are shared.
func (s *Schedule) takeTokens(m *Member, rng *rand.Rand) {
	for ; s.stop.Err() == nil; s.rest(rng, 2*time.Second) {
		if rng.IntN(4) == 0 {
			s.takeToken(m, sharedLock, &command.Terms{Mode: command.Mode_MODE_SHARED})
		} else {
			s.takeToken(m, "own", nil)
		}
	}
}

// takeToken reports whether m's agent has got a new lock, or has joined those who share one.
func (s *Schedule) takeToken(m *Member, lock string, terms *command.Terms) bool {
	owner := fmt.Sprint("taker", s.names.Add(1))
	if terms == nil {
		lock += "/" + owner
	}
	ctx, cancel := context.WithTimeout(s.stop, 2*time.Second)
	defer cancel()
	ask := &command.PlainAcquire{Owner: owner, Lock: lock, TtlNanos: uint64(2 * time.Second)}
	return s.plainAcquire(ctx, m, ask, terms, false) != nil
}

func (x *strike) restartVoters() {
	x.restart(x.s.c.Voters)
	x.s.allFollow()
}

// restart cuts the power of these voters, and returns when all are back.
func (x *strike) restart(voters []*Member) {
	for _, m := range voters {
		m.Host.PowerOff()
	}
	x.s.pass(x.upTo(3 * time.Second))
	for _, m := range voters {
		m.Host.Restart()
	}
}

// stepClocks steps the wall clock of one voter or of all, forwards or back.
func (x *strike) stepClocks() {
	voters := x.s.c.Voters
	if x.rng.IntN(2) == 0 {
		voters = []*Member{x.hits(one(x.rng, voters))}
	}
	stepWalls(voters, one(x.rng, clockSteps)*one(x.rng, []time.Duration{-1, 1}))
}

func stepWalls(of []*Member, by time.Duration) {
	for _, m := range of {
		m.Host.StepWall(by)
	}
}

// restoreAndForget lets a majority forget what happens for a while. Some voters, often with the leader, are cut off
// during that time, and others are restored from its beginning. The rest remember it, but come back too late.
func (x *strike) restoreAndForget() {
	c := x.s.c
	cutOff, victims, witnesses := x.divideVoters()
	var backups []*Backup
	for _, m := range victims {
		backups = append(backups, x.hits(m).Host.Disk.Backup())
	}
	for _, m := range cutOff {
		c.W.Net.Isolate(m.Host)
	}
	others := slices.Concat(victims, witnesses)
	x.workAmong(others)
	for range x.rng.IntN(3) {
		x.restart(others)
		x.workAmong(others)
	}
	for _, m := range others {
		m.Host.Lose()
	}
	if x.rng.IntN(4) == 0 {
		x.stepClocks()
	}
	x.s.pass(x.upTo(3 * time.Second))
	for c.clockIsNearATerm() {
		x.s.pass(time.Second)
	}
	c.W.Net.Heal()
	c.Checks.tell(restored{})
	for i, m := range victims {
		m.Host.Disk.Restore(backups[i])
		m.Host.Restart()
	}
	if x.rng.IntN(4) == 0 {
		x.toppleWinner()
	}
	x.workAmong(slices.Concat(cutOff, victims))
	for _, m := range witnesses {
		m.Host.Restart()
	}
	x.s.allFollow()
}

// divideVoters draws three groups. The first is a minority, and a majority together with the second.
func (x *strike) divideVoters() (cutOff, victims, witnesses []*Member) {
	voters := slices.Clone(x.s.c.Voters)
	x.rng.Shuffle(len(voters), func(i, j int) { voters[i], voters[j] = voters[j], voters[i] })
	if i := slices.Index(voters, x.s.c.Leader()); x.rng.IntN(2) == 0 && i >= 0 {
		voters[0], voters[i] = voters[i], voters[0]
	}
	majority := len(voters)/2 + 1
	away, forget := x.rng.IntN(majority), majority+x.rng.IntN(len(voters)-majority+1)
	return voters[:away], voters[away:forget], voters[forget:]
}

// workAmong waits until one of these voters leads, and lets it work for a while.
func (x *strike) workAmong(voters []*Member) {
	x.s.c.Wait(time.Minute, "leader among a majority", func() bool {
		return slices.ContainsFunc(voters, func(m *Member) bool { return m.Host.Up() && m.Agent().Raft().Leader() != nil })
	})
	x.s.pass(time.Second + x.upTo(3*time.Second))
}

// toppleWinner crashes the winner of the next election within its first few commits.
func (x *strike) toppleWinner() {
	c := x.s.c
	for end := c.W.Now() + 10*time.Second; c.W.Now() < end; time.Sleep(time.Millisecond) {
		for _, m := range c.Voters {
			if n := m.node(); n != nil && m.Host.Up() && n.State() == raft.Leader {
				time.Sleep(x.upTo(10 * time.Millisecond))
				x.restart([]*Member{x.hits(m)})
				return
			}
		}
	}
}

// clockIsNearATerm reports whether a voter's wall clock has just passed a term that had a leader, or is about to.
// Such a term counts as unused for ten election timeouts (consensus/README.md), so restores wait until that is over.
func (c *Cluster) clockIsNearATerm() bool {
	c.Checks.mu.Lock()
	defer c.Checks.mu.Unlock()
	for term := range c.Checks.forks.leaders {
		for _, m := range c.Voters {
			if age := m.Host.Wall().Sub(time.UnixMilli(int64(term))); -30*time.Second < age && age < 11*time.Second {
				return true
			}
		}
	}
	return false
}
