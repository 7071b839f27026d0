package main

import (
	"context"
	"fmt"
	"os/exec"
	"slices"
	"time"

	"github.com/raftlock/raftlock/bench/load"
)

var runFigures = []figure{
	{name: "raftlock run x -- true, p50 ms", digits: 1, of: func(s load.Sample) float64 { return milliseconds(s.P50) }},
	{name: "raftlock run x -- true, slowest ms", digits: 1, of: func(s load.Sample) float64 { return milliseconds(s.P99) }},
}

// runCommands times "raftlock run x -- true", from its start to its exit, one after another for the duration.
func (c *cluster) runCommands(ctx context.Context, cli string, duration time.Duration) (load.Sample, error) {
	leader, err := c.leader(ctx)
	if err != nil {
		return load.Sample{}, err
	}
	socket := c.addresses(c.place, leader.server)[0]
	var took []time.Duration
	for end := time.Now().Add(duration); len(took) == 0 || time.Now().Before(end); {
		begin := time.Now()
		if err := runCLI(ctx, cli, "run", "--socket", socket, "x", "--", "true"); err != nil {
			return load.Sample{}, err
		}
		took = append(took, time.Since(begin))
	}
	if now, err := c.leader(ctx); err != nil || now != leader {
		return load.Sample{}, errLeaderChanged
	}
	return load.Sample{Ops: len(took), P50: median(took), P99: slices.Max(took)}, nil
}

func runCLI(ctx context.Context, cli string, args ...string) error {
	if said, err := exec.CommandContext(ctx, cli, args...).CombinedOutput(); err != nil {
		return fmt.Errorf("raftlock %v: %w: %s", args, err, said)
	}
	return nil
}
