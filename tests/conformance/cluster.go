package main

import (
	"context"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/raftlock/raftlock/internal/sleep"
	"github.com/raftlock/raftlock/tests/helpers/devagent"
)

// startWithin bounds the start of a driver, and a request to the cluster.
const startWithin = time.Minute

// A cluster is three voters that let the tests revoke locks.
type cluster struct {
	*devagent.Cluster
	tenant *agent // nil, or the tenant's sidecar that clients use
}

type agent = devagent.Member

// clusterConfig describes the voters. bin is the directory with the agent.
func clusterConfig(bin string) devagent.Config {
	return devagent.Config{Bin: bin, Voters: 3, Policy: devagent.AllowAll}
}

// roles waits until all agents are ready, and returns the leader, and the tenant's sidecar or else
// one follower.
func (c *cluster) roles(ctx context.Context) (leader, follower *agent, err error) {
	if leader, err = c.Ready(ctx); err != nil {
		return nil, nil, err
	}
	if c.tenant != nil {
		return leader, c.tenant, c.tenant.Ready(ctx)
	}
	return leader, c.Hosts[(slices.Index(c.Hosts, leader)+1)%len(c.Hosts)], nil
}

// poll calls done until it returns true. It returns false if ctx ends first.
func poll(ctx context.Context, done func() bool) bool {
	for !done() {
		if !sleep.For(ctx, 50*time.Millisecond) {
			return false
		}
	}
	return true
}

// tailLines is how much of a log or a conversation a failure shows.
const tailLines = 15

// tail returns the last lines of a file.
func tail(path string) string {
	text, _ := os.ReadFile(path) // without the file there is nothing to show
	lines := slices.Collect(strings.Lines(string(text)))
	return strings.Join(lines[max(0, len(lines)-tailLines):], "")
}
