package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"runtime"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/raftlock/raftlock/cmd/internal/benchmark"
	"github.com/raftlock/raftlock/cmd/internal/console"
	"github.com/raftlock/raftlock/cmd/internal/exitcode"
	raftlock "github.com/raftlock/raftlock/sdk/go"
)

func newBench(g *global) *cobra.Command {
	cfg := benchmark.Config{}
	var contend int
	var ttl time.Duration
	cmd := g.addRequestFlags(&cobra.Command{
		Use:   "bench",
		Short: "Measure lock throughput and latency through this agent",
		Long: `This loads the whole cluster: each acquire and release is a Raft log entry. Ctrl-C stops
early, prints the results and releases all locks.

  pairs     acquire/release operations
  acquire   request to grant, including any wait
  release   request to confirmation
  hand-off  release to the next grant (--contend)
  refused   acquires refused by a limit or a full queue`,
		Example: `  raftlock bench
  raftlock bench --workers 64 --duration 30s
  raftlock bench --contend 8 --json | jq .hand_off.p99_nanos`,
		Args:              cobra.NoArgs,
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := checkTTL(ttl); err != nil {
				return err
			}
			if cmd.Flags().Changed("contend") {
				cfg.Workers, cfg.Contend = contend, true
			}
			if err := checkTimeout(g.timeout); err != nil {
				return err
			}
			if err := checkBench(cfg); err != nil {
				return exit(exitcode.Usage, err)
			}
			return g.bench(cmd, cfg, ttl)
		},
	})
	f := cmd.Flags()
	f.IntVar(&cfg.Workers, "workers", 8, "workers, each with its own lock and session")
	f.IntVar(&contend, "contend", 0, "workers that contend for one lock, instead of --workers")
	durationVar(f, &cfg.Duration, "duration", "", 10*time.Second, "how long to measure")
	durationVar(f, &ttl, "ttl", "", raftlock.DefaultTTL, "session TTL")
	f.StringVar(&cfg.Prefix, "prefix", "", "lock name prefix (default: raftlock-bench/PID/)")
	cmd.MarkFlagsMutuallyExclusive("workers", "contend")
	return cmd
}

// cpus is the number of CPUs that this process may use, before Main lowers it.
var cpus = runtime.GOMAXPROCS(0)

func checkBench(cfg benchmark.Config) error {
	if cfg.Workers < 1 || cfg.Workers > benchmark.WorkersMax {
		flag := "--workers"
		if cfg.Contend {
			flag = "--contend"
		}
		return fmt.Errorf("%s must be between 1 and %d, got %d", flag, benchmark.WorkersMax, cfg.Workers)
	}
	if cfg.Duration <= 0 {
		return fmt.Errorf("--duration must be positive, got %v", cfg.Duration)
	}
	return nil
}

func (g *global) bench(cmd *cobra.Command, cfg benchmark.Config, ttl time.Duration) error {
	runtime.GOMAXPROCS(cpus)
	// The first signal ends the measurement. A second signal kills this process, and the agent then
	// releases its locks.
	ctx, done := interruptible(cmd.Context())
	defer done()
	if err := g.reach(ctx, g.timeout); err != nil {
		return err
	}
	client, err := raftlock.NewClient(raftlock.WithSocket(g.socket), raftlock.WithGrace(0), raftlock.WithTTL(ttl))
	if err != nil {
		return g.explain(err)
	}
	defer client.Close()
	cfg.Prefix = cmp.Or(cfg.Prefix, fmt.Sprintf("raftlock-bench/%d/", os.Getpid()))
	epoch := time.Now()
	cfg.Open = func(ctx context.Context) (*raftlock.Session, error) { return client.Session(ctx) }
	cfg.OpenTimeout, cfg.Clock = g.timeout, func() time.Duration { return time.Since(epoch) }
	cfg.Progress = progress(cmd.ErrOrStderr())
	report, err := benchmark.Run(ctx, cfg)
	if cfg.Progress != nil {
		_, _ = io.WriteString(cmd.ErrOrStderr(), "\r\x1b[K")
	}
	if err != nil && report.Pairs == 0 {
		return g.explain(err)
	}
	if g.json {
		return errors.Join(g.explain(err), printJSON(cmd.OutOrStdout(), report))
	}
	return errors.Join(g.explain(err), printReport(cmd.OutOrStdout(), report))
}

// progress returns a function that shows the progress in one line. If w is not a
// terminal, it returns nil.
func progress(w io.Writer) func(time.Duration, uint64) {
	if f, ok := w.(*os.File); !ok || !console.IsTerminal(f) {
		return nil
	}
	return func(elapsed time.Duration, pairs uint64) {
		_, _ = fmt.Fprintf(w, "\r%v: %d operations\x1b[K", elapsed.Round(time.Second), pairs)
	}
}

func printReport(w io.Writer, r benchmark.Report) error {
	var b strings.Builder
	each := "each on a lock of its own"
	if r.Contend {
		each = "all on one lock"
	}
	fmt.Fprintf(&b, "workers:  %d, %s\ntime:     %.1fs\npairs:    %d, %.1f per second\n", r.Workers, each, r.Elapsed.Seconds(), r.Pairs, r.PairsPerSec)
	printQuantiles(&b, "acquire", r.Acquire)
	printQuantiles(&b, "release", r.Release)
	if r.Contend {
		printQuantiles(&b, "hand-off", r.HandOff)
	}
	fmt.Fprintf(&b, "refused:  %d\n", r.Refused)
	_, err := io.WriteString(w, b.String())
	return err
}

func printQuantiles(b *strings.Builder, what string, q benchmark.Quantiles) {
	fmt.Fprintf(b, "%-9s p50 %s, p90 %s, p99 %s, max %s\n", what+":", millis(q.P50), millis(q.P90), millis(q.P99), millis(q.Max))
}

// millis formats d in milliseconds. One unit for all latencies makes them easy to compare.
func millis(d time.Duration) string {
	return fmt.Sprintf("%.2fms", float64(d)/float64(time.Millisecond))
}
