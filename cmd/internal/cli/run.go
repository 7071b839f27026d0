//go:build linux || darwin

package cli

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/raftlock/raftlock/cmd/internal/exitcode"
	"github.com/raftlock/raftlock/cmd/internal/runner"
)

const runLong = runPromise + ` RAFTLOCK_TOKEN has the fencing token: send it with every write, and let the
store refuse lower ones.

Only COMMAND runs under the lock. Your shell runs what follows |, > or && itself, also if the
command is skipped. So put the whole job into one script. If it succeeds, the lock is kept for
the processes that it has left running, for 10 minutes or until --hold-at-most.

Exit status: the command's; 75 if the lock is held (see -E); 76 if work was stopped, as at a loss.
See docs/shell-reference.md for the others and for signals, and docs/cron.md for cron.`

// newRun returns the command run. warden is that of [runner.Config].
func newRun(g *global, warden []string) *cobra.Command {
	cfg := runner.Config{Warden: warden}
	var wait, timeout time.Duration
	var anonymous bool
	var metadata metadataFlag
	cmd := &cobra.Command{
		Use:   "run [flags] NAME -- COMMAND [ARGUMENT...]",
		Short: "Run a command while holding a lock",
		Long:  runLong,
		Example: `  raftlock run nightly-report -- ./report.sh
  raftlock run --try -E 0 nightly-report -- ./report.sh   # if it is held, exit with 0
  raftlock run --hold-at-least 5m backup -- ./backup.sh   # one of fifty hosts does it
  raftlock run --wait 5m deploy -- sh -c 'deploy --fence "$RAFTLOCK_TOKEN"'`,
		SuggestFor: []string{"lock", "exec", "with"},
		Args:       lockAndCommand,
		// After the lock name, complete file names for the command and its arguments.
		ValidArgsFunction: func(cmd *cobra.Command, args []string, typed string) ([]string, cobra.ShellCompDirective) {
			if len(args) == 0 {
				return g.lockNames(cmd, args, typed)
			}
			return nil, cobra.ShellCompDirectiveDefault
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			cfg.Socket, cfg.Lock, cfg.Command = g.socket, args[0], args[1:]
			cfg.FindSocket = g.findsSocket()
			if cfg.Command[0] == "--" {
				cfg.Command = cfg.Command[1:]
			}
			if cfg.Terms.AtLeast > 0 && !cmd.Flags().Changed("wait") {
				cfg.Try = true // waiting would repeat work that the holder has done
			}
			if err := setTimeouts(cmd, &cfg, wait, timeout); err != nil {
				return exit(exitcode.Usage, err)
			}
			if err := checkPermits(cmd, cfg.Terms.Permits); err != nil {
				return exit(exitcode.Usage, err)
			}
			cfg.Linger = cfg.StopTimeout
			if !cmd.Flags().Changed("stop-timeout") {
				cfg.StopTimeout, cfg.Linger = runner.DefaultStopTimeout(cfg.TTL), runner.DefaultLinger
			}
			cfg.Metadata = map[string]string{"anonymous": "true"} // with this, the leader tells no pid
			if !anonymous {
				cfg.Metadata = runner.ProcessMetadata(cfg.Command[0])
			}
			var warning string
			if cfg.Metadata, warning = metadata.merge(cfg.Metadata); cfg.Quiet < 2 {
				warn(cmd, warning)
			}
			outcome := runner.Run(cmd.Context(), cfg)
			return &exitError{code: outcome.Code, err: outcome.Err, signal: outcome.Signal}
		},
	}
	cmd.SetFlagErrorFunc(explainRunFlag)
	f := cmd.Flags()
	f.SortFlags = false
	f.BoolVarP(&cfg.Try, "try", "n", false, "do not wait for the lock")
	durationVar(f, &wait, "wait", "w", 0, "how long to wait for the lock (default: forever)")
	durationVar(f, &timeout, "timeout", "", 0, "how long to wait for the agent, not for the lock (default: 10s; with --try: 5s, only if it is running)")
	conflictFlag(f, &cfg.ConflictExit)
	f.Var((*exitStatusFlag)(&cfg.FailureExit), "error-exit-code", "one exit status for no agent, no quorum and lock lost")
	f.CountVarP(&cfg.Quiet, "quiet", "q", "do not report a held lock; -qq: report nothing")
	durationVar(f, &cfg.TTL, "ttl", "", runner.DefaultTTL, "lease duration; at least 6s to survive a failover")
	durationVar(f, &cfg.StopTimeout, "stop-timeout", "", 0, "time from SIGTERM to SIGKILL (default: 2s, at most TTL/4), and for what a failed command leaves running (default: 5s)")
	f.BoolVar(&cfg.SingleChild, "single-child", false, "signal COMMAND alone, which passes signals on, as make and gunicorn do")
	f.Int32Var(&cfg.Priority, "priority", 0, "queue priority; higher goes first")
	f.BoolVar(&cfg.Terms.Shared, "shared", false, "take a shared (read) lock")
	f.IntVar(&cfg.Terms.Permits, "permits", 0, "maximum holders; RAFTLOCK_PERMIT has the permit's number, from 0")
	durationVar(f, &cfg.Terms.AtLeast, "hold-at-least", "", 0, "keep the lock this long, even after the command; implies --try without --wait")
	durationVar(f, &cfg.Terms.AtMost, "hold-at-most", "", 0, "stop the command, and what it has left running, after this time")
	metadata.addTo(f, "`key=value` for raftlock get")
	f.BoolVar(&anonymous, "anonymous", false, "hide pid, command, user and started from raftlock get")
	cfg.FailureExit = -1 // each failure has its own status. It is set last, so that the help shows no default
	return cmd
}

// setTimeouts sets how long a run waits for the agent, for its answer and for the lock.
func setTimeouts(cmd *cobra.Command, cfg *runner.Config, wait, timeout time.Duration) error {
	given := cmd.Flags().Changed
	switch {
	case wait < 0:
		return fmt.Errorf("--wait must not be negative, got %v; omit it to wait forever", wait)
	case timeout < 0:
		return fmt.Errorf("--timeout must not be negative, got %v", timeout)
	}
	cfg.Wait = -1
	if given("wait") && wait == 0 {
		cfg.Try = true
	} else if given("wait") {
		cfg.Wait = wait
	}
	cfg.Reach, cfg.Answer = runner.ConnectTimeout, runner.TryTimeout
	if cfg.Try {
		cfg.Reach = 0
	}
	if given("timeout") {
		cfg.Reach = timeout
	}
	if timeout > 0 { // with --timeout 0, no answer could arrive in time
		cfg.Answer = timeout
	}
	return nil
}

// lockAndCommand requires "NAME -- COMMAND", so that the command's flags are not parsed as ours. "--
// NAME -- COMMAND" is accepted too, and for a name that starts with a dash also "-- NAME COMMAND". Any
// other "-- X Y" means that the name was forgotten, as in "raftlock run -- sh -c ...".
func lockAndCommand(cmd *cobra.Command, args []string) error {
	dash, words := cmd.ArgsLenAtDash(), len(args)
	if dash == 0 && words > 1 && args[1] == "--" {
		dash, words = 1, words-1
	}
	if isDashed := dash == 0 && words > 0 && strings.HasPrefix(args[0], "-"); dash != 1 && !isDashed || words < 2 {
		return errRunArguments
	}
	return nil
}

var errRunArguments = errors.New("raftlock run takes one lock name, then --, then a command: raftlock run nightly-report -- ./report.sh")

// explainRunFlag replaces a flag error with the usage if "--" is missing before the command, as in
// flock's syntax. The command's flags were then parsed as ours.
func explainRunFlag(cmd *cobra.Command, err error) error {
	if cmd.Flags().NArg() > 1 {
		return errRunArguments
	}
	return err
}
