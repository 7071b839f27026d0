package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/raftlock/raftlock/bench/load"
)

const (
	// mainVoters is how many of the voters are in the main region. They come first.
	mainVoters = 3
	// returnTimeout is how long the main region may take to lead again.
	returnTimeout = 2 * time.Minute
)

// routeToOtherRegion gives a region the addresses 10.9.N.0/24, and sends all others into the TUN device "slow".
const routeToOtherRegion = `
ip link set lo up
ip addr add 10.9.%[1]d.254/24 dev lo
ip link set slow up
ip route add 10.9.0.0/16 dev slow src 10.9.%[1]d.254`

// region is a network namespace. Only the packets that leave it are delayed.
type region struct {
	number    int
	namespace *os.File
	tun       int
}

// newRegion moves the calling thread into a new region.
func newRegion(number int) (r region, err error) {
	r.number = number
	if r.tun, err = newNamespace(fmt.Sprintf(routeToOtherRegion, number)); err != nil {
		return r, err
	}
	if r.namespace, err = os.Open("/proc/thread-self/ns/net"); err != nil {
		return r, errors.Join(err, unix.Close(r.tun))
	}
	return r, nil
}

func (r region) host(n int) string { return fmt.Sprintf("10.9.%d.%d", r.number, n) }

func (r region) close() {
	_ = r.namespace.Close()
	_ = unix.Close(r.tun)
}

// measureMainRegion starts three voters with --prefer-leader and a forwarder in one region, and two voters in another. It
// prints a table of the acquires at that forwarder: while the other region leads, and after each voter's restart.
func measureMainRegion(ctx context.Context, dir string, p programs, opt options, out io.Writer) error {
	near, err := newRegion(1)
	if err != nil {
		return err
	}
	defer near.close()
	far, err := newRegion(2)
	if err != nil {
		return err
	}
	defer far.close()
	defer startRelay(near.tun, far.tun, opt.rtt/2)()
	defer startRelay(far.tun, near.tun, opt.rtt/2)()
	children := &children{dir: dir}
	defer children.stop()
	c, err := startAgents(ctx, children, agentOptions{
		name: "regions", sidecar: p.sidecar, voters: votersDefault, prefix: "r-",
		host: func(i int) agentHost {
			switch {
			case i < mainVoters:
				return agentHost{address: near.host(i + 1), namespace: near.namespace, flags: []string{"--prefer-leader"}}
			case i < votersDefault:
				return agentHost{address: far.host(i + 1), namespace: far.namespace}
			}
			return agentHost{address: near.host(i + 1), namespace: near.namespace}
		},
	})
	if err != nil {
		return err
	}

	rows := [][]string{{"3 + 2 voters, 1 client in the main region", "s until that region leads", "then: acquire, p50 ms"}}
	defer func() { printTable(out, rows) }()
	addRow := func(event, waited string) error {
		s, err := repeatIfLeaderChanged(ctx, out, func() (load.Sample, error) {
			return c.measure(ctx, load.Request{Run: load.Acquires, Workers: 1, Share: 1, Duration: opt.duration})
		})
		if err == nil {
			rows = append(rows, []string{event, waited, fmt.Sprintf("%.2f", milliseconds(s.P50))})
		}
		return err
	}
	addRowOnReturn := func(event string, since time.Time) error {
		if err := c.waitMainLeads(ctx); err != nil {
			return err
		}
		return addRow(event, fmt.Sprintf("%.1f", time.Since(since).Seconds()))
	}

	farVoter := c.servers[mainVoters]
	if err := runCLI(ctx, p.cli, "admin", "transfer-leader", "--admin-socket", adminSocket(farVoter.address), farVoter.id); err != nil {
		return err
	}
	moved := time.Now()
	if err := c.waitReady(ctx); err != nil {
		return err
	}
	if err := addRow("while the other region leads", "-"); err != nil {
		return err
	}
	if err := addRowOnReturn("after that", moved); err != nil {
		return err
	}
	for _, s := range c.servers[:votersDefault] {
		stopped := time.Now()
		if err := s.stop(syscall.SIGTERM); err != nil {
			return err
		}
		if err := s.begin(); err != nil {
			return err
		}
		if err := addRowOnReturn("after a restart of "+strings.TrimPrefix(s.id, "r-"), stopped); err != nil {
			return err
		}
	}
	return nil
}

// waitMainLeads waits until all agents know a leader in the main region.
func (c *cluster) waitMainLeads(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, returnTimeout)
	defer cancel()
	return waitUntil(ctx, "wait for a leader in the main region", c.processes(), func() (bool, error) {
		leader, err := c.leader(ctx)
		return slices.Contains(c.servers[:mainVoters], leader.server), err
	})
}
