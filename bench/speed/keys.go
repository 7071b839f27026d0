package main

import (
	"context"
	"crypto/rand"
	"fmt"
	"os"
	"path/filepath"

	"github.com/raftlock/raftlock/trust"
)

// startWithKeys starts agents with a key, and the same number of agents without.
func startWithKeys(ctx context.Context, c *children, net loopback, sidecar string) ([]*cluster, error) {
	line, err := trust.NewLine(rand.Reader)
	if err != nil {
		return nil, err
	}
	file := filepath.Join(c.dir, "cluster.key")
	if err := os.WriteFile(file, []byte(line+"\n"), 0o600); err != nil {
		return nil, fmt.Errorf("write a key file: %w", err)
	}
	with, err := startAgents(ctx, c, agentOptions{name: "with a key", sidecar: sidecar, prefix: "keys-", host: net.hostsFrom(51), flags: []string{"--key-file", file}})
	if err != nil {
		return nil, err
	}
	without, err := startAgents(ctx, c, agentOptions{name: "plaintext", sidecar: sidecar, prefix: "plaintext-", host: net.hostsFrom(1)})
	return []*cluster{with, without}, err
}
