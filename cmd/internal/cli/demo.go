//go:build linux

package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/raftlock/raftlock/cmd/internal/console"
	"github.com/raftlock/raftlock/cmd/internal/demo"
	"github.com/raftlock/raftlock/cmd/internal/demo/workers"
	"github.com/raftlock/raftlock/cmd/internal/exitcode"
)

// exitDemo is the exit status if the demo could not start, or if all of its agents have
// exited.
const exitDemo = 1

func newDemo() *cobra.Command {
	cfg := demo.Config{}
	cmd := &cobra.Command{
		Use:   "demo [flags] [-- SIDECAR-FLAG...]",
		Short: "Run a cluster on this host, to try and break",
		Long: `Start real agents and print the link to a web page, where programs compete for a lock and
you can kill, pause, partition and restart agents.

DIR/cluster.json lists the agents' PIDs, sockets and addresses. Reusing a DIR restarts its
cluster. Ctrl-C stops the agents, a second Ctrl-C kills them; they also exit if the demo dies.

Exit status: 0 stopped by Ctrl-C or TERM; 1 failed to start, or all agents exited;
141 its output was closed.`,
		Example: `  raftlock demo
  raftlock demo --voters 3 --forwarders 1 --dir /tmp/rl
  raftlock demo -- --election-timeout 500ms --heartbeat-interval 50ms`,
		Args: func(cmd *cobra.Command, args []string) error {
			if dash := cmd.ArgsLenAtDash(); len(args) > 0 && dash != 0 {
				return fmt.Errorf("unexpected argument %q: raftlock demo takes only flags; put flags for the agents after --", args[0])
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := cfg.Validate(); err != nil {
				return exit(exitcode.Usage, err)
			}
			var err error
			cfg.Sidecar, err = demo.FindSidecar(cmp.Or(cfg.Sidecar, os.Getenv("RAFTLOCK_SIDECAR")))
			if err != nil {
				return exit(exitcode.Usage, err)
			}
			cfg.Extra, cfg.Program = args, os.Args[0]
			self, err := os.Executable()
			if err != nil {
				return exit(exitDemo, err)
			}
			cfg.Worker = []string{self, workerCommand}
			ctx, hurry, done := twoInterrupts(cmd.Context())
			defer done()
			ctx, stop := context.WithCancelCause(ctx)
			defer stop(nil)
			console.SurviveLostOutput()
			cfg.Out = stopOnBrokenPipe{cmd.OutOrStdout(), stop}
			if err := demo.Run(ctx, cfg, hurry); err != nil {
				return exit(exitDemo, err)
			}
			if errors.Is(context.Cause(ctx), syscall.EPIPE) {
				return exit(exitcode.Signal+int(syscall.SIGPIPE), nil)
			}
			return nil
		},
	}
	f := cmd.Flags()
	f.IntVar(&cfg.Voters, "voters", 5, "1, 3 or 5")
	f.IntVar(&cfg.Forwarders, "forwarders", 2, "agents that never vote")
	f.StringVar(&cfg.Dir, "dir", "", "data directory (default: a temporary one)")
	f.BoolVar(&cfg.Keep, "keep", false, "keep the temporary directory")
	f.StringVar(&cfg.Page, "page", "127.0.0.1:0", "the page's loopback host:port (0: any port), or off")
	f.StringVar(&cfg.Sidecar, "sidecar", "", "agent executable (default: RAFTLOCK_SIDECAR, else raftlock-sidecar beside this program or in PATH)")
	return cmd
}

// stopOnBrokenPipe calls stop when a write fails with EPIPE. The demo can then clean up, which it
// could not if SIGPIPE killed it.
type stopOnBrokenPipe struct {
	out  io.Writer
	stop context.CancelCauseFunc
}

func (w stopOnBrokenPipe) Write(text []byte) (int, error) {
	n, err := w.out.Write(text)
	if errors.Is(err, syscall.EPIPE) {
		w.stop(err)
	}
	return n, err
}

// workerCommand is the hidden command that runs one demo worker.
const workerCommand = "__worker"

func newWorker() *cobra.Command {
	return &cobra.Command{
		Use:    workerCommand + " NAME AGENT-SOCKET LOGBOOK-SOCKET",
		Hidden: true,
		Args:   cobra.ExactArgs(3),
		RunE: func(cmd *cobra.Command, args []string) error {
			return exit(exitDemo, workers.Work(cmd.Context(), workers.Job{Name: args[0], Agent: args[1], Logbook: args[2]}, cmd.OutOrStdout()))
		},
	}
}

// twoInterrupts returns a context that ends at the first INT, TERM or HUP, and a channel
// that is closed at the second. The returned function stops catching signals and waits
// for the goroutine.
func twoInterrupts(ctx context.Context) (context.Context, <-chan struct{}, func()) {
	ctx, cancel := context.WithCancel(ctx)
	hurry, over, idle := make(chan struct{}), make(chan struct{}), make(chan struct{})
	signals := make(chan os.Signal, 2)
	signal.Notify(signals, syscall.SIGINT, syscall.SIGTERM)
	if !signal.Ignored(syscall.SIGHUP) { // nohup ignores SIGHUP
		signal.Notify(signals, syscall.SIGHUP)
	}
	go func() {
		defer close(idle)
		for _, act := range []func(){cancel, func() { close(hurry) }} {
			select {
			case <-signals:
				act()
			case <-over:
				return
			}
		}
	}()
	return ctx, hurry, func() {
		signal.Stop(signals)
		close(over)
		<-idle
		cancel()
	}
}
