package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"sync"
	"syscall"
	"time"

	"github.com/raftlock/raftlock/tests/bench/load"
)

const (
	// leaderShare is the share of a core that the leader gets, so that it is the bottleneck and not the machine.
	leaderShare = 0.05
	// capacityClients wait for each answer, and so find the capacity.
	capacityClients = 256
	busySessions    = 32
)

// factors are the offered loads, as multiples of the capacity.
var factors = []float64{0.5, 1, 2, 10}

// curve is one line of the plot: a cluster, and how its callers use it.
type curve struct {
	name     string
	cluster  *cluster
	sessions int
	plain    bool

	capacities []float64 // of each round
	// points has, for each factor, the rounds in which the leader stayed. Another leader would not be limited.
	points [][]point
}

type point struct {
	// rate is how many locks per second were granted in time, and goodput is that as a share of the capacity.
	rate, goodput float64
	load.Overload
}

func (c *curve) goodputs(factor int) (shares []float64) {
	for _, p := range c.points[factor] {
		shares = append(shares, p.goodput)
	}
	return shares
}

// measureOverload prints a table of goodput against offered load, and writes its plot.
func measureOverload(ctx context.Context, clusters []*cluster, opt options, out io.Writer) error {
	first := clusters[0]
	curves := []*curve{
		{name: fmt.Sprintf("%s, %d sessions", first.name, busySessions), cluster: first, sessions: busySessions},
		{name: first.name + ", one session", cluster: first, sessions: 1},
		{name: first.name + ", plain requests", cluster: first, sessions: busySessions, plain: true},
	}
	for _, c := range clusters[1:] {
		curves = append(curves, &curve{name: fmt.Sprintf("%s, %d sessions", c.name, busySessions), cluster: c, sessions: busySessions})
	}
	for round := range opt.rounds {
		for _, c := range curves {
			if err := c.measure(ctx, opt.duration, out); err != nil {
				return fmt.Errorf("round %d, %s: %w", round+1, c.name, err)
			}
		}
	}
	_, _ = fmt.Fprintln(out)
	printTable(out, overloadRows(curves))
	return os.WriteFile(opt.overload, plot(curves), 0o644)
}

// measure adds one round.
func (c *curve) measure(ctx context.Context, duration time.Duration, out io.Writer) error {
	s, err := repeatIfLeaderChanged(ctx, out, func() (load.Sample, error) {
		return c.cluster.measureThrottled(ctx, load.Request{
			Run: load.Acquires, Workers: capacityClients, Share: capacityClients / c.sessions, Duration: duration, Plain: c.plain,
		})
	})
	if err != nil {
		return err
	}
	capacity := float64(max(s.Ops, 1)) / s.Elapsed.Seconds()
	c.capacities = append(c.capacities, capacity)
	_, _ = fmt.Fprintf(out, "%s: capacity %.0f/s, granted in time", c.name, capacity)
	defer fmt.Fprintln(out)
	if c.points == nil {
		c.points = make([][]point, len(factors))
	}
	for i, factor := range factors {
		s, err := c.cluster.measureThrottled(ctx, load.Request{
			Run: load.Arrivals, Workers: c.sessions, Rate: factor * capacity, Duration: duration, Plain: c.plain,
		})
		if errors.Is(err, errLeaderChanged) {
			_, _ = fmt.Fprintf(out, " (%v)", errLeaderChanged)
			err = c.cluster.waitReady(ctx)
		} else if err == nil {
			rate := float64(s.Ops) / s.Elapsed.Seconds()
			c.points[i] = append(c.points[i], point{rate: rate, goodput: rate / capacity, Overload: s.Overload})
			_, _ = fmt.Fprintf(out, " %.0f/s", rate)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// measureThrottled runs a workload at the forwarder, while the leader gets only leaderShare of a core.
func (c *cluster) measureThrottled(ctx context.Context, q load.Request) (load.Sample, error) {
	leader, err := c.leader(ctx)
	if err != nil {
		return load.Sample{}, err
	}
	throttling, stop := context.WithCancel(ctx)
	var throttler sync.WaitGroup
	defer throttler.Wait()
	defer stop()
	throttler.Go(func() { throttle(throttling, leader.cmd.Process) })
	busy := *c
	busy.place, q.Quiet = atForwarder, c.addresses(atVoter, leader.server)
	return busy.measure(ctx, q)
}

// throttle stops a process whenever it has used more than its share, as a container's CPU limit does.
func throttle(ctx context.Context, p *os.Process) {
	const period = 100 * time.Millisecond
	var credit time.Duration
	used, _ := load.CPUTime(p.Pid)
	for at := time.Now(); ctx.Err() == nil; time.Sleep(period / 20) {
		total, err := load.CPUTime(p.Pid)
		if err != nil {
			return // the measurement reports that it has ended
		}
		credit = min(credit+time.Duration(float64(time.Since(at))*leaderShare)-(total-used), time.Duration(float64(period)*leaderShare))
		if at, used = time.Now(), total; credit < 0 {
			_ = p.Signal(syscall.SIGSTOP)
			time.Sleep(min(time.Duration(float64(-credit)/leaderShare), period))
			_ = p.Signal(syscall.SIGCONT)
		}
	}
}

func overloadRows(curves []*curve) [][]string {
	rows := [][]string{{"callers", "capacity per second", "offered", "rounds with one leader", "goodput", "locks per second", "quiet host's slowest acquire, s", "recovery, s", "locks lost"}}
	for _, c := range curves {
		for i, factor := range factors {
			var rates, quiet, recovery, lost []float64
			for _, s := range c.points[i] {
				rates = append(rates, s.rate)
				quiet, recovery, lost = append(quiet, s.Quiet.Seconds()), append(recovery, s.Recovery.Seconds()), append(lost, float64(s.Lost))
			}
			whole, hundredths := figure{}, figure{digits: 2}
			rows = append(rows, []string{
				c.name, whole.summary(c.capacities), fmt.Sprintf("%g x", factor), fmt.Sprint(len(lost)), hundredths.summary(c.goodputs(i)),
				whole.summary(rates), hundredths.summary(quiet), hundredths.summary(recovery), whole.summary(lost),
			})
		}
	}
	return rows
}
