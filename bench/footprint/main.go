// Footprint measures what agents cost their hosts, beside agents that only run Serf. All are real processes on this
// machine, with encryption and otherwise default settings.
//
//	go run ./bench/footprint [-agents 20] [-rounds 3] [-before OLDER_SIDECAR]
//	go run ./bench/footprint -grow -agents 250
//
// Without -grow, one cluster of each system idles, all at the same time. With -grow, agents join ten at a time, one system
// after the other, until there are enough, or a leader is elected, or gossip takes a living agent for failed.
//
// A figure is that of the median agent, which is a forwarder. The table has its median over the rounds, with the lowest and
// the highest value. A wake-up is a voluntary context switch of any thread. Private memory is resident anonymous memory: the
// program's file is not counted, because the kernel can drop its pages.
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
	"syscall"
	"time"

	"github.com/raftlock/raftlock/trust"
)

type bench struct {
	agents, rounds   int
	growing          bool
	settle, duration time.Duration
	programs, before string

	dir, keyFile string
	systems      []system
	table        table
}

func main() {
	b := bench{table: table{values: make(map[[2]string][]float64)}}
	flag.IntVar(&b.agents, "agents", 20, "agents in each cluster, at least 15")
	flag.IntVar(&b.rounds, "rounds", 3, "how often to measure, each time with new clusters")
	flag.BoolVar(&b.growing, "grow", false, "let the agents join ten at a time")
	flag.DurationVar(&b.settle, "settle", 35*time.Second, "time between the last join and the measurement")
	flag.DurationVar(&b.duration, "duration", 15*time.Second, "length of the measurement")
	flag.StringVar(&b.programs, "programs", "", "directory with the programs sidecar and serf (default: build them)")
	flag.StringVar(&b.before, "before", "", "another raftlock-sidecar to measure as well")
	flag.Parse()
	if b.agents <= 2*members || b.rounds < 1 || b.duration <= 0 || flag.NArg() > 0 {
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
	if !b.growing {
		return b.idle(ctx)
	}
	for _, s := range b.systems {
		if err := b.grow(ctx, s); err != nil {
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
		build := exec.CommandContext(ctx, "go", "build", "-o", b.dir, module+"/cmd/sidecar", module+"/bench/footprint/serf")
		if said, err := build.CombinedOutput(); err != nil {
			return fmt.Errorf("build the programs: %w: %s", err, said)
		}
	}
	b.systems = []system{bareSerf(filepath.Join(b.programs, "serf")), raftLock("RaftLock", filepath.Join(b.programs, "sidecar"))}
	if b.before != "" {
		b.systems = append(b.systems, raftLock("before", b.before))
	}
	key, err := trust.NewLine(rand.Reader)
	if err != nil {
		return err
	}
	b.keyFile = filepath.Join(b.dir, "key")
	return os.WriteFile(b.keyFile, []byte(key+"\n"), 0o600)
}
