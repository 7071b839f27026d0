package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
)

const (
	redisServer = "redis-server"
	redisPort   = "6379"
)

// redlockLeavesOut has what cannot be measured. Redlock has no leader, and no call that reads a lock. It has no queue
// either: a contender that releases the lock mostly takes it again itself, which is no hand-off.
var redlockLeavesOut = []part{partRun, partOutage, partReads, partStaleReads, partHandOffs}

// startRedlock starts independent Redis servers. They sync each change before they answer, as agents do.
func startRedlock(ctx context.Context, c *children, net loopback, p programs, firstHost, servers int) (*cluster, error) {
	r := &cluster{name: "Redlock", knowsAll: true, leftOut: redlockLeavesOut}
	for i := range servers {
		name, host := fmt.Sprintf("redis%d", i), net.host(firstHost+i)
		dir := filepath.Join(c.dir, name)
		if err := os.Mkdir(dir, 0o700); err != nil {
			return nil, err
		}
		s, err := c.start(name, startOptions{path: redisServer, args: []string{
			"--bind", host, "--port", redisPort, "--dir", dir, "--loglevel", "warning",
			"--appendonly", "yes", "--appendfsync", "always", "--save", "",
		}})
		if err != nil {
			return nil, err
		}
		address := host + ":" + redisPort
		r.servers = append(r.servers, &server{child: s, id: address, address: address})
	}
	return r, r.connect(ctx, c, startOptions{path: p.others, args: []string{besideRedlock}})
}
