package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"syscall"
	"time"

	"github.com/raftlock/raftlock/internal/sleep"
	"github.com/raftlock/raftlock/tests/bench/load"
)

// failoverClients is how many applications work while the leader stops.
const failoverClients = 5

// loseLeader kills or freezes the process that leads, while applications probe the other servers. It is
// started again afterwards. Elapsed is the time from the signal until the first application has a lock again.
func (c *cluster) loseLeader(ctx context.Context, signal syscall.Signal, duration time.Duration) (load.Sample, error) {
	leader, err := c.leader(ctx)
	if err != nil {
		return load.Sample{}, err
	}
	others := slices.DeleteFunc(c.addresses(everywhere, nil), func(address string) bool { return address == leader.address })
	measured := c.askLater(ctx, load.Request{Run: load.Probes, Servers: others, Workers: failoverClients, Share: 1, Duration: 2 * duration})
	sleep.For(ctx, duration)
	signalled := time.Now()
	err = leader.cmd.Process.Signal(signal)
	m := <-measured
	_ = leader.cmd.Process.Kill() // fails if it is dead already
	<-leader.ended
	if err = errors.Join(err, m.err, leader.begin(), c.waitReady(ctx)); err != nil {
		return load.Sample{}, err
	}
	resumed := m.Sample.ResumedAfter(signalled)
	if resumed.IsZero() {
		return load.Sample{}, fmt.Errorf("%w only after the clients had finished", errLeaderChanged)
	}
	m.Sample.Elapsed = resumed.Sub(signalled)
	return m.Sample, nil
}

// killHolder kills a process that holds a lock. The sample's pause is the time until a process on another host,
// which waited for the lock, has it. Elapsed is the time until the killed process is gone.
func (c *cluster) killHolder(ctx context.Context, duration time.Duration) (load.Sample, error) {
	leader, err := c.leader(ctx)
	if err != nil {
		return load.Sample{}, err
	}
	holder, err := c.newDriver()
	if err != nil {
		return load.Sample{}, err
	}
	if _, err := holder.ask(ctx, load.Request{Run: load.Hold, Servers: c.addresses(atVoter, leader.server)}); err != nil {
		return load.Sample{}, err
	}
	waited := c.askLater(ctx, load.Request{Run: load.Wait, Servers: c.addresses(atForwarder, leader.server)})
	sleep.For(ctx, duration)
	select {
	case m := <-waited:
		return m.Sample, cmp.Or(m.err, errors.New("two processes had the same lock"))
	default:
	}
	killed := time.Now()
	if err := holder.stop(syscall.SIGKILL); err != nil {
		return load.Sample{}, err
	}
	gone := time.Since(killed)
	m := <-waited
	return load.Sample{Ops: 1, Elapsed: gone, Pause: m.Sample.Got.Sub(killed)}, m.err
}

// later is an answer that came while this program did something else.
type later struct {
	load.Answer
	err error
}

// askLater asks the driver, and returns at once. The answer can be read once.
func (c *cluster) askLater(ctx context.Context, q load.Request) <-chan later {
	out := make(chan later, 1)
	go func() {
		a, err := c.driver.ask(ctx, q)
		out <- later{a, err}
	}()
	return out
}
