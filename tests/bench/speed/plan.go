package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"syscall"
	"time"

	"github.com/raftlock/raftlock/internal/sleep"
	"github.com/raftlock/raftlock/tests/bench/load"
)

const (
	// holdMax is how long a holder lives at most before it is killed. A lock of Redlock is not renewed, and lasts 10 s.
	holdMax = time.Second
	// triesMax is how often a measurement is tried if the leader changes each time.
	triesMax = 5
)

// part is a group of measurements that can be chosen.
type part string

const (
	partAcquire     part = "acquire"
	partStartUnlock part = "start-unlock"
	partHandOffs    part = "hand-offs"
	partReads       part = "reads"
	partStaleReads  part = "stale-reads"
	partRun         part = "run"
	partOutage      part = "outage"
	partHolder      part = "holder"
)

var parts = []part{partAcquire, partStartUnlock, partHandOffs, partReads, partStaleReads, partRun, partOutage, partHolder}

// measurement is made once in each round, with every cluster.
type measurement struct {
	part part
	// title names the workload and the clients, like "16 contenders".
	title   string
	measure func(context.Context, *cluster) (load.Sample, error)
	// figures are what is printed of it.
	figures []figure
}

func plan(opt options, cli string) (out []measurement) {
	steady := func(p part, w load.Workload, counts []int, noun string, share int) {
		for _, n := range counts {
			out = append(out, measurement{part: p, title: count(n, noun), figures: steadyFigures(w), measure: func(ctx context.Context, c *cluster) (load.Sample, error) {
				return c.measure(ctx, load.Request{Run: w, Workers: n, Share: share, Duration: opt.duration})
			}})
		}
	}
	steady(partAcquire, load.Acquires, opt.clients, "client", opt.share)
	steady(partStartUnlock, load.StartUnlocks, []int{1}, "client", 1)
	steady(partHandOffs, load.HandOffs, opt.contenders, "contender", 1)
	steady(partReads, load.Reads, opt.clients, "client", opt.share)
	steady(partStaleReads, load.StaleReads, opt.clients, "client", opt.share)
	out = append(out,
		measurement{part: partRun, title: "one at a time", figures: runFigures, measure: func(ctx context.Context, c *cluster) (load.Sample, error) {
			return c.runCommands(ctx, cli, opt.duration)
		}},
		measurement{part: partOutage, title: "leader killed", figures: outageFigures, measure: func(ctx context.Context, c *cluster) (load.Sample, error) {
			return c.loseLeader(ctx, syscall.SIGKILL, opt.duration)
		}},
		measurement{part: partOutage, title: "leader frozen", figures: outageFigures, measure: func(ctx context.Context, c *cluster) (load.Sample, error) {
			return c.loseLeader(ctx, syscall.SIGSTOP, opt.duration)
		}},
		measurement{part: partHolder, title: "holder killed", figures: holderFigures, measure: func(ctx context.Context, c *cluster) (load.Sample, error) {
			return c.killHolder(ctx, min(opt.duration, holdMax))
		}})
	return slices.DeleteFunc(out, func(m measurement) bool { return !slices.Contains(opt.parts, m.part) })
}

func count(n int, noun string) string {
	if n != 1 {
		noun += "s"
	}
	return fmt.Sprintf("%d %s", n, noun)
}

// result has all samples of one measurement: for each cluster, those of all rounds.
type result struct {
	measurement
	samples [][]load.Sample
}

type resultList []*result

// measureAll makes every measurement once in each round, with one cluster directly after the other.
func measureAll(ctx context.Context, plan []measurement, rounds int, clusters []*cluster, out io.Writer) (resultList, error) {
	var all resultList
	for _, m := range plan {
		all = append(all, &result{measurement: m, samples: make([][]load.Sample, len(clusters))})
	}
	for round := range rounds {
		for _, r := range all {
			if err := r.measureEach(ctx, clusters, round, out); err != nil {
				return all, fmt.Errorf("round %d, %s: %w", round+1, r.name(0), err)
			}
		}
	}
	return all, nil
}

// measureEach measures every cluster, and prints a line with the results as they come. The clusters take turns at
// going first, because the one that was measured before may still use the disk or a CPU.
func (r *result) measureEach(ctx context.Context, clusters []*cluster, round int, out io.Writer) error {
	_, _ = fmt.Fprintf(out, "%s:", r.name(0))
	defer fmt.Fprintln(out)
	samples := make(map[int]load.Sample)
	for n := range clusters {
		i := (round + n) % len(clusters)
		c := clusters[i]
		if slices.Contains(c.leftOut, r.part) {
			continue
		}
		s, err := repeatIfLeaderChanged(ctx, out, func() (load.Sample, error) { return r.measure(ctx, c) })
		if err != nil {
			return fmt.Errorf("%s: %w", c.name, err)
		}
		samples[i] = s
		_, _ = fmt.Fprintf(out, " %s %s", c.name, r.figures[0].text(r.figures[0].of(s)))
	}
	for i, s := range samples { // only whole rounds count, because a ratio needs both of its samples
		r.samples[i] = append(r.samples[i], s)
	}
	return nil
}

// repeatIfLeaderChanged makes a measurement. If the leader changed meanwhile, it says
// so and tries again.
func repeatIfLeaderChanged(ctx context.Context, out io.Writer, measure func() (load.Sample, error)) (s load.Sample, err error) {
	for range triesMax {
		s, err = measure()
		if !errors.Is(err, errLeaderChanged) || ctx.Err() != nil {
			return s, err
		}
		_, _ = fmt.Fprintf(out, " (%v: measured again)", err)
		sleep.For(ctx, time.Second)
	}
	return s, err
}
