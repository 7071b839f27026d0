// Footprint measures what agents cost their hosts, beside agents that only run Serf. All are real processes on this
// machine, with encryption and otherwise default settings.
//
//	go run ./tests/bench/footprint [-agents 20] [-rounds 3] [-before OLDER_SIDECAR]
//	go run ./tests/bench/footprint -grow -agents 250
//	go run ./tests/bench/footprint -kills 1 -agents 1005 -ttl 30s -only tenants
//	go run ./tests/bench/footprint -kills 3 -agents 120 -ttl 10s -nice 19 [-fault zone] [-probes] [-before OLDER_SIDECAR]
//	go run ./tests/bench/footprint -floods . -duration 3s
//
// Without -grow, one cluster of each system idles, all at the same time. With -grow, agents join ten at a time, one system
// after the other, until there are enough, or a leader is elected, or gossip takes a living agent for failed.
//
// With -kills, each agent that does not vote has a holder, and the leader is killed, or whatever -fault says. Connects are
// counted for the whole network namespace. With -before, two more systems mix the versions: "old voters" and "old others".
// With -floods, one tenant takes locks while another floods the leader in each way that matches.
//
// A figure is that of the median agent, which is a forwarder or a tenant's sidecar. The table has its median over the rounds, with the lowest and
// the highest value. A wake-up is a voluntary context switch of any thread. Private memory is resident anonymous memory.
// Locked memory is the program's file, which idle agents lock as under systemd. That needs root, or "ulimit -l 65536".
package main

import (
	"context"
	"crypto/rand"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/raftlock/raftlock/agent/trust"
)

type bench struct {
	agents, rounds   int
	growing          bool
	settle, duration time.Duration
	programs, before string
	system           string
	kills, nice      int
	fault            string
	probes           bool
	ttl              time.Duration
	floods           *regexp.Regexp

	dir, keyFile, pin string
	systems           []system
	table             table
}

func main() {
	if len(os.Args) == 5 && os.Args[1] == floodCommand {
		fmt.Fprintln(os.Stderr, "flood:", beFlood(context.Background(), os.Args[2], os.Args[3], os.Args[4]))
		os.Exit(1)
	}
	b := bench{table: table{values: make(map[[2]string][]float64)}}
	flag.IntVar(&b.agents, "agents", 20, "agents in each cluster, at least 15; with -kills, 6")
	flag.IntVar(&b.rounds, "rounds", 3, "how often to measure, each time with new clusters")
	flag.BoolVar(&b.growing, "grow", false, "let the agents join ten at a time")
	flag.DurationVar(&b.settle, "settle", 35*time.Second, "time between the last join and each measurement")
	flag.DurationVar(&b.duration, "duration", 15*time.Second, "length of the measurement")
	flag.StringVar(&b.programs, "programs", "", "directory with the programs sidecar and serf (default: build them)")
	flag.StringVar(&b.before, "before", "", "another raftlock-sidecar to measure as well")
	flag.StringVar(&b.system, "only", "", "measure only these systems, such as RaftLock,tenants")
	flag.IntVar(&b.kills, "kills", 0, "kill the leader so many times")
	flag.StringVar(&b.fault, "fault", faultLeader, "with -kills: leader; zone (a third of the other agents dies too); restart (of all voters)")
	flag.BoolVar(&b.probes, "probes", false, "with -kills: each holder asks for a status every 10 s")
	flag.DurationVar(&b.ttl, "ttl", 5*time.Second, "the holders' TTL, with -kills or -floods")
	flag.IntVar(&b.nice, "nice", 0, "lower the priority of the agents that do not vote, as if the voters had hosts of their own")
	flag.Func("floods", "flood the leader in the ways that match this `regexp`", func(s string) (err error) {
		b.floods, err = regexp.Compile(s)
		return err
	})
	flag.Parse()
	if b.agents <= 2*members && b.kills == 0 || b.agents <= voters || b.rounds < 1 || b.duration <= 0 || flag.NArg() > 0 ||
		!slices.Contains([]string{faultLeader, faultZone, faultRestart}, b.fault) {
		flag.Usage()
		os.Exit(2)
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := b.run(ctx)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "footprint:", err)
		os.Exit(1)
	}
}

func (b *bench) run(ctx context.Context) (err error) {
	if b.dir, err = os.MkdirTemp("", "footprint"); err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(b.dir) }()
	if err := b.prepare(ctx); err != nil {
		return err
	}
	for range b.rounds {
		if err := b.round(ctx); err != nil {
			return err
		}
	}
	return b.table.print(os.Stdout, b.systems)
}

func (b *bench) round(ctx context.Context) error {
	measure := b.grow
	switch {
	case b.floods != nil:
		measure = b.flood
	case b.kills > 0:
		measure = b.failover
	case !b.growing:
		return b.idle(ctx)
	}
	for _, s := range b.systems {
		if err := measure(ctx, s); err != nil {
			return err
		}
	}
	return nil
}

// prepare builds the programs and writes the key file.
func (b *bench) prepare(ctx context.Context) error {
	if b.programs == "" {
		const module = "github.com/raftlock/raftlock"
		b.programs = b.dir
		build := exec.CommandContext(ctx, "go", "build", "-trimpath", "-ldflags=-s -w", "-o", b.dir, module+"/cmd/sidecar", module+"/bench/footprint/serf")
		build.Env = append(os.Environ(), "CGO_ENABLED=0") // as in a release
		if said, err := build.CombinedOutput(); err != nil {
			return fmt.Errorf("build the programs: %w: %s", err, said)
		}
	}
	sidecar := filepath.Join(b.programs, "sidecar")
	b.systems = []system{bareSerf(filepath.Join(b.programs, "serf")), raftLock("RaftLock", sidecar), b.withTenants(sidecar)}
	if b.before != "" {
		b.systems = append(b.systems, raftLock("before", b.before))
	}
	if b.before != "" && b.kills > 0 {
		b.systems = append(b.systems, mixed("old voters", b.before, sidecar), mixed("old others", sidecar, b.before))
	}
	if b.floods != nil {
		b.system = "tenants"
	}
	b.systems = slices.DeleteFunc(b.systems, func(s system) bool {
		return b.system != "" && !slices.Contains(strings.Split(b.system, ","), s.name) || b.kills > 0 && s.name == "bare Serf"
	})
	if len(b.systems) == 0 {
		return fmt.Errorf("-only: there is no system %q; use RaftLock or tenants, or with -before: before, old voters or old others", b.system)
	}
	for i := range b.systems {
		b.systems[i].nice = b.nice
	}
	if err := b.prepareTenants(); err != nil {
		return err
	}
	key, err := trust.NewLine(rand.Reader)
	if err != nil {
		return err
	}
	b.keyFile = filepath.Join(b.dir, "key")
	return os.WriteFile(b.keyFile, []byte(key+"\n"), 0o600)
}
