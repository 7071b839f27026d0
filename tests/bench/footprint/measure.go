package main

import (
	"context"
	"fmt"
	"os"
	"regexp"
	"slices"
	"time"
)

const (
	// batch is how many agents join at once, and batchPause the time until the next ones do.
	batch      = 10
	batchPause = time.Second
	// joinWindow is how long the news of one join may take to reach every agent.
	joinWindow = 3 * time.Second
)

// infoLine matches the log lines of level info and above.
var infoLine = regexp.MustCompile(`level=(INFO|WARN|ERROR)`)

// idle measures clusters that do nothing. All systems run at the same time.
func (b *bench) idle(ctx context.Context) error {
	stop, err := b.actAsSystemd()
	if err != nil {
		return err
	}
	defer stop()
	var clusters []*cluster
	for _, s := range b.systems {
		c, err := newCluster(s, b.dir, b.keyFile)
		if err != nil {
			return err
		}
		defer c.kill()
		if err := c.add(ctx, b.agents); err != nil {
			return err
		}
		clusters = append(clusters, c)
	}
	if err := sleep(ctx, b.settle); err != nil {
		return err
	}
	return b.observe(ctx, b.duration, clusters...)
}

// observe records what the agents use in the given time. Most agents of RaftLock are forwarders, so the median is
// that of a forwarder.
func (b *bench) observe(ctx context.Context, d time.Duration, clusters ...*cluster) (err error) {
	before := make([][]usage, len(clusters))
	for i, c := range clusters {
		if before[i], err = c.usage(); err != nil {
			return err
		}
	}
	began := time.Now()
	if err := sleep(ctx, d); err != nil {
		return err
	}
	seconds := time.Since(began).Seconds()
	for i, c := range clusters {
		after, err := c.usage()
		if err != nil {
			return err
		}
		var cpu, wakeUps, memory, locked []float64
		for j, u := range after {
			cpu = append(cpu, 1000*(u.cpu-before[i][j].cpu).Seconds()/seconds)
			wakeUps = append(wakeUps, float64(u.wakeUps-before[i][j].wakeUps)/seconds)
			memory = append(memory, float64(u.memory)/1e6)
			locked = append(locked, float64(u.locked)/1e6)
		}
		b.table.add("CPU, millicores", c.name, median(cpu))
		b.table.add("wake-ups a second", c.name, median(wakeUps))
		b.table.add("private memory, MB", c.name, median(memory))
		b.table.add("locked memory, MB", c.name, median(locked))
		b.table.add("CPU of the busiest agent, millicores", c.name, slices.Max(cpu))
		b.table.add("private memory of the largest agent, MB", c.name, slices.Max(memory))
	}
	return nil
}

// grow adds agents to a cluster until it has enough, or is in trouble. If it gets there, one more agent joins.
func (b *bench) grow(ctx context.Context, s system) error {
	c, err := newCluster(s, b.dir, b.keyFile)
	if err != nil {
		return err
	}
	defer c.kill()
	began := time.Now()
	if err := c.add(ctx, batch); err != nil {
		return err
	}
	carried, troubles := batch, c.count(c.trouble)
	for carried < b.agents {
		if err = c.add(ctx, min(batch, b.agents-carried)); err == nil {
			err = sleep(ctx, batchPause)
		}
		if err != nil || c.count(c.trouble) > troubles {
			break
		}
		carried = len(c.agents)
	}
	b.table.add("agents without an election or a false failure", c.name, float64(carried))
	if carried < b.agents {
		if err != nil {
			fmt.Fprintln(os.Stderr, err)
		}
		return ctx.Err()
	}
	b.table.add("seconds to get there", c.name, time.Since(began).Seconds())
	if err := sleep(ctx, b.settle); err != nil {
		return err
	}
	if err := b.observe(ctx, b.duration, c); err != nil {
		return err
	}
	lines := c.count(infoLine)
	if err := c.add(ctx, 1); err != nil {
		return err
	}
	if err := sleep(ctx, joinWindow); err != nil {
		return err
	}
	b.table.add("log lines when one more joins", c.name, float64(c.count(infoLine)-lines))
	b.table.add("elections and false failures until the end", c.name, float64(c.count(c.trouble)-troubles))
	return nil
}
