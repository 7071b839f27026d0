//go:build linux

package cli

import (
	"cmp"
	"context"
	"errors"
	"io"
	"os"
	"os/signal"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/raftlock/raftlock/internal/demo"
	"github.com/raftlock/raftlock/internal/demo/workers"
	"github.com/raftlock/raftlock/internal/runner"
)

// exitDemo is the exit status if the demo could not start, or if all of its agents have
// exited.
const exitDemo = 1

func newDemo() *cobra.Command {
	cfg := demo.Config{}
	cmd := &cobra.Command{
		Use:   "demo [flags] [-- SIDECAR-FLAG...]",
		Short: "Run a whole cluster on this host, to try it out and break it",
		Long: `Start real agents on this host, and print the link of a web page. There you see programs
compete for a lock, and can kill, pause, cut off and bring back the agents. The demo also
prints what happens, and commands to type in other terminals.

DIR/cluster.json lists the agents with their process ids, sockets and addresses as
soon as all are started. Without --dir, everything is in a temporary folder that is
removed at the end. With a DIR that was used before, that cluster starts again.

Ctrl-C stops all agents; a second Ctrl-C kills them. They also end if the demo dies.
The demo stops too if its output is a pipe that nobody reads any more.

Exit status: 0 stopped by Ctrl-C or TERM; 1 it could not start, or all agents have
exited; 64 wrong use; 141 its output was closed.`,
		Example: `  raftlock demo
  raftlock demo --voters 3 --forwarders 1 --dir /tmp/rl
  raftlock demo -- --election-timeout 500ms --heartbeat-interval 50ms`,
		Args: func(cmd *cobra.Command, args []string) error {
			if dash := cmd.ArgsLenAtDash(); len(args) > 0 && dash != 0 {
				return errors.New("raftlock demo takes only flags, and the agents' own after --")
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := cfg.Validate(); err != nil {
				return exit(runner.ExitUsage, err)
			}
			var err error
			cfg.Sidecar, err = demo.FindSidecar(cmp.Or(cfg.Sidecar, os.Getenv("RAFTLOCK_SIDECAR")))
			if err != nil {
				return exit(runner.ExitUsage, err)
			}
			cfg.Extra, cfg.Program = args, os.Args[0]
			self, err := os.Executable()
			if err != nil {
				return exit(exitDemo, err)
			}
			cfg.Worker = []string{self, workerVerb}
			ctx, hurry, done := twoInterrupts(cmd.Context())
			defer done()
			ctx, stop := context.WithCancelCause(ctx)
			defer stop(nil)
			runner.SurviveLostOutput()
			cfg.Out = stopOnBrokenPipe{cmd.OutOrStdout(), stop}
			if err := demo.Run(ctx, cfg, hurry); err != nil {
				return exit(exitDemo, err)
			}
			if errors.Is(context.Cause(ctx), syscall.EPIPE) {
				return exit(runner.ExitSignal+int(syscall.SIGPIPE), nil)
			}
			return nil
		},
	}
	f := cmd.Flags()
	f.IntVar(&cfg.Voters, "voters", 5, "number of agents that vote: 1, 3 or 5")
	f.IntVar(&cfg.Forwarders, "forwarders", 2, "number of agents that never vote")
	f.StringVar(&cfg.Dir, "dir", "", "folder for all data (default: a temporary one)")
	f.BoolVar(&cfg.Keep, "keep", false, "keep the temporary folder at the end")
	f.StringVar(&cfg.Page, "page", "127.0.0.1:0", "loopback host:port of the web page (port 0: a free one), or off")
	f.StringVar(&cfg.Sidecar, "sidecar", "", "the agent's executable (default: RAFTLOCK_SIDECAR, else raftlock-sidecar beside this program, else in PATH)")
	return cmd
}

// stopOnBrokenPipe calls stop when a write finds that the reader has gone. SIGPIPE would end the
// process before it has cleaned up.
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

// workerVerb is the hidden command that is one of the workers of a demo.
const workerVerb = "__worker"

func newWorker() *cobra.Command {
	return &cobra.Command{
		Use:    workerVerb + " NAME AGENT-SOCKET LOGBOOK-SOCKET",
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
	if !signal.Ignored(syscall.SIGHUP) { // by nohup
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
