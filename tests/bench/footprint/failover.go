package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"sync"
	"time"

	raftlock "github.com/raftlock/raftlock/sdk/go"
)

// These are the values of -fault.
const faultLeader, faultZone, faultRestart = "leader", "zone", "restart"

const (
	// probeEvery and probeTimeout are those of the image's health check.
	probeEvery, probeTimeout = 10 * time.Second, 6 * time.Second
	// zoneWatch is how long connects are counted after a zone's death.
	zoneWatch = 30 * time.Second
)

var leading = regexp.MustCompile(`msg="serving as leader".* term=(\d+)`)

// fleet is a cluster in which each agent that does not vote has a holder.
type fleet struct {
	*cluster
	holders map[int]*holders // by the agent's number
}

// failover builds a fleet, and causes the fault again and again.
func (b *bench) failover(ctx context.Context, s system) error {
	c, err := newCluster(s, b.dir, b.keyFile)
	if err != nil {
		return err
	}
	defer c.kill()
	f := &fleet{c, make(map[int]*holders)}
	defer func() { f.each(func(h *holders) { h.close(ctx) }) }()
	if err := f.grow(ctx, b.agents); err != nil {
		return err
	}
	if b.probes {
		defer f.probe(ctx)()
	}
	for kill := range b.kills {
		if err := errors.Join(f.hold(ctx, b.ttl), sleep(ctx, b.settle)); err != nil {
			return err
		}
		if kill == 0 {
			if err := b.observe(ctx, b.duration, c); err != nil {
				return err
			}
		}
		if err := b.measureFault(ctx, f); err != nil {
			return err
		}
	}
	return nil
}

func (f *fleet) grow(ctx context.Context, agents int) error {
	step, pause := batch/2, batchPause // gossip has to tell every agent of each new one
	if f.name == "tenants" {
		step, pause = 5*batch, 0
	}
	err := f.add(ctx, voters)
	for err == nil && len(f.agents) < agents {
		err = errors.Join(f.add(ctx, min(step, agents-len(f.agents))), sleep(ctx, pause))
	}
	return err
}

// hold gives a holder to each agent that does not vote, and has none.
func (f *fleet) hold(ctx context.Context, ttl time.Duration) error {
	for i := voters; i < len(f.agents); i++ {
		if f.holders[i] != nil {
			continue
		}
		f.holders[i] = new(holders)
		if err := f.holders[i].add(ctx, f.socket(i), ttl, agentName(i)); err != nil {
			return fmt.Errorf("holder %d of %s: %w", i, f.name, err)
		}
	}
	return nil
}

// each calls do for all holders at once, and waits for the calls.
func (f *fleet) each(do func(*holders)) {
	var all sync.WaitGroup
	for _, h := range f.holders {
		all.Go(func() { do(h) })
	}
	all.Wait()
}

// probe asks each agent that does not vote for its status, regularly until stop is called.
func (f *fleet) probe(ctx context.Context) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var all sync.WaitGroup
	for i, n := voters, len(f.agents); i < n; i++ {
		all.Go(func() {
			for pause := probeEvery * time.Duration(i) / time.Duration(n); sleep(ctx, pause) == nil; pause = probeEvery {
				askStatus(ctx, f.socket(i))
			}
		})
	}
	return func() {
		cancel()
		all.Wait()
	}
}

// askStatus ignores errors, because only the load matters.
func askStatus(ctx context.Context, socket string) {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	client, err := raftlock.NewClient(raftlock.WithSocket(socket))
	if err == nil {
		_, _ = client.Status(ctx)
		_ = client.Close()
	}
}

// victims returns the agents that a fault kills.
func (f *fleet) victims(fault string) []int {
	victims := []int{f.leader()}
	switch fault {
	case faultZone:
		for i := voters; i < len(f.agents); i += 3 {
			victims = append(victims, i)
		}
	case faultRestart:
		victims = []int{0, 1, 2, 3, 4}
	}
	return victims
}

// measureFault kills agents, records what that costs the others, and starts them again.
func (b *bench) measureFault(ctx context.Context, f *fleet) error {
	victims := f.victims(b.fault)
	for _, i := range victims {
		f.drop(ctx, i)
	}
	before, err := readConnects()
	if err != nil {
		return err
	}
	began := time.Now()
	for _, i := range victims {
		_ = f.agents[i].Process.Kill()
	}
	for _, i := range victims {
		_ = f.agents[i].Wait() // it reports the signal
	}
	if b.fault == faultRestart {
		for _, i := range victims {
			err = errors.Join(err, f.start(i))
		}
		victims = nil
	}
	b.recordGrants(ctx, f, began)
	row := "connects for each agent until then"
	if b.fault == faultZone {
		row = fmt.Sprintf("connects for each survivor in %v", zoneWatch)
		err = sleep(ctx, time.Until(began.Add(zoneWatch)))
	}
	after, readErr := readConnects()
	b.table.add(row, f.name, float64(after-before)/float64(len(f.holders)))
	// A lock that is not renewed is lost by then. The dead come back afterwards, as on a failed host.
	err = errors.Join(err, readErr, sleep(ctx, time.Until(began.Add(b.ttl+time.Second))))
	held := len(f.holders)
	for i, h := range maps.Clone(f.holders) {
		if h.lost() > 0 {
			f.drop(ctx, i)
		}
	}
	b.table.add("locks held", f.name, float64(held))
	b.table.add("locks lost", f.name, float64(held-len(f.holders)))
	for _, i := range victims {
		err = errors.Join(err, f.start(i), sleep(ctx, batchPause/4))
	}
	return errors.Join(err, sleep(ctx, 3*time.Second))
}

// drop closes an agent's holder, if it has one.
func (f *fleet) drop(ctx context.Context, agent int) {
	if h := f.holders[agent]; h != nil {
		h.close(ctx)
		delete(f.holders, agent)
	}
}

// recordGrants lets all holders take another lock, and records how long after the fault they get it.
func (b *bench) recordGrants(ctx context.Context, f *fleet, fault time.Time) {
	var mu sync.Mutex // guards seconds
	var seconds []float64
	f.each(func(h *holders) {
		asked := time.Since(fault)
		took, err := timedAcquire(ctx, h.sessions[0])
		if err == nil {
			mu.Lock()
			defer mu.Unlock()
			seconds = append(seconds, (asked + took).Seconds())
		}
	})
	b.table.add("acquires that failed after the fault", f.name, float64(len(f.holders)-len(seconds)))
	if len(seconds) > 0 {
		b.table.add("seconds from the fault to the median host's grant", f.name, median(seconds))
		b.table.add("seconds to the last host's grant", f.name, slices.Max(seconds))
	}
}

// leader returns the voter that has led the highest term.
func (c *cluster) leader() (leader int) {
	highest := 0
	for i := range min(members, len(c.agents)) {
		for _, match := range leading.FindAllSubmatch(c.log(i), -1) {
			if term, _ := strconv.Atoi(string(match[1])); term > highest {
				leader, highest = i, term
			}
		}
	}
	return leader
}
