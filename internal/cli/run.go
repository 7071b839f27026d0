//go:build linux

package cli

import (
	"errors"
	"fmt"
	"maps"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/raftlock/raftlock/internal/runner"
)

const runLong = `Wait for the lock NAME, run COMMAND while holding it, then release the lock and
exit with the command's status. If the lock is lost, or this program is killed,
the command is stopped before anyone else can get the lock.

The command finds the fencing token in RAFTLOCK_TOKEN. Send it with every write,
and let the store refuse lower ones.

Exit status: the command's. If it was not started: 75 if somebody else holds the
lock (-E changes that), else one that raftlock help lists. 76 if the lock was lost.

More on exit statuses, signals, cron and sudo: docs/shell.md`

func newRun(g *global) *cobra.Command {
	cfg := runner.Config{}
	var wait, timeout time.Duration
	var anonymous bool
	var metadata map[string]string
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
		// After the lock's name come the command and its arguments, which are mostly
		// files.
		ValidArgsFunction: func(cmd *cobra.Command, args []string, typed string) ([]string, cobra.ShellCompDirective) {
			if len(args) == 0 {
				return g.lockNames(cmd, args, typed)
			}
			return nil, cobra.ShellCompDirectiveDefault
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			cfg.Socket, cfg.Lock, cfg.Command = g.socket, args[0], args[1:]
			if cfg.Command[0] == "--" {
				cfg.Command = cfg.Command[1:]
			}
			if cfg.Terms.AtLeast > 0 && !cmd.Flags().Changed("wait") {
				cfg.Try = true // to wait would mean to do the work again afterwards
			}
			if err := setPatience(cmd, &cfg, wait, timeout); err != nil {
				return exit(runner.ExitUsage, err)
			}
			if err := errors.Join(checkExitStatuses(cfg.ConflictExit, cfg.FailureExit), checkPermits(cmd, cfg.Terms.Permits)); err != nil {
				return exit(runner.ExitUsage, err)
			}
			cfg.Linger = cfg.StopTimeout
			if !cmd.Flags().Changed("stop-timeout") {
				cfg.StopTimeout, cfg.Linger = runner.DefaultStopTimeout(cfg.TTL), runner.DefaultLinger
			}
			cfg.Metadata = map[string]string{}
			if !anonymous {
				cfg.Metadata = runner.ProcessMetadata(cfg.Command[0])
			}
			maps.Copy(cfg.Metadata, metadata)
			cfg.Warden, cfg.Witness = []string{"/proc/self/exe", wardenVerb}, []string{"/proc/self/exe", witnessVerb}
			outcome := runner.Run(cmd.Context(), cfg)
			return &exitError{code: outcome.Code, err: outcome.Err, signal: outcome.Signal}
		},
	}
	cmd.SetFlagErrorFunc(explainRunFlag)
	f := cmd.Flags()
	f.SortFlags = false
	f.BoolVarP(&cfg.Try, "try", "n", false, "do not wait if somebody else holds the lock")
	durationVar(f, &wait, "wait", "w", 0, "how long to wait for the lock (default: for ever)")
	durationVar(f, &timeout, "timeout", "", 0, "how long to wait for the agent (default: 10s; with --try: 5s for its answer, and it must be running)")
	conflictFlag(f, &cfg.ConflictExit)
	f.IntVar(&cfg.FailureExit, "error-exit-code", notGiven, "exit status if raftlock fails: no agent, no quorum, lock lost (default: one for each)")
	f.CountVarP(&cfg.Quiet, "quiet", "q", "do not report that the lock is held; -qq: report nothing")
	durationVar(f, &cfg.TTL, "ttl", "", runner.DefaultTTL, "how long the lock stays held if this host dies; at least 6s to survive a leader's crash")
	durationVar(f, &cfg.StopTimeout, "stop-timeout", "", 0, "time between SIGTERM and SIGKILL (default: 2s, at most a quarter of the TTL); also the time that leftover processes get to finish (default: 5s)")
	f.Int32Var(&cfg.Priority, "priority", 0, "place in the queue: higher goes first")
	f.BoolVar(&cfg.Terms.Shared, "shared", false, "hold the lock together with others who give --shared")
	f.IntVar(&cfg.Terms.Permits, "permits", 0, "how many can hold the lock at once; RAFTLOCK_PERMIT has this one's number, from 0")
	durationVar(f, &cfg.Terms.AtLeast, "hold-at-least", "", 0, "keep the lock taken for at least this time, even if the command is done earlier; without --wait it means --try")
	durationVar(f, &cfg.Terms.AtMost, "hold-at-most", "", 0, "stop the command after this time")
	metadataFlag(f, &metadata)
	f.BoolVar(&anonymous, "anonymous", false, "do not show pid, command, user and started in raftlock get")
	// pflag would print this default as a number.
	f.Lookup("error-exit-code").DefValue = "0"
	return cmd
}

// setPatience sets how long a run waits for the agent, for its answer and for the lock.
func setPatience(cmd *cobra.Command, cfg *runner.Config, wait, timeout time.Duration) error {
	given := cmd.Flags().Changed
	switch {
	case wait < 0:
		return fmt.Errorf("--wait %v is negative; leave it out to wait for ever", wait)
	case timeout < 0:
		return fmt.Errorf("--timeout %v is negative; give how long to wait for an agent", timeout)
	}
	cfg.Wait = -1
	if given("wait") && wait == 0 {
		cfg.Try = true
	} else if given("wait") {
		cfg.Wait = wait
	}
	cfg.Reach, cfg.Answer = runner.ReachPatience, runner.TryPatience
	if cfg.Try {
		cfg.Reach = 0
	}
	if given("timeout") {
		cfg.Reach = timeout
	}
	if timeout > 0 { // an answer always takes some time
		cfg.Answer = timeout
	}
	return nil
}

// lockAndCommand requires "--" before the command, so that no flag of the command
// is taken for one of ours. If it comes before the name already (a name may begin
// with a dash), a second one may follow the name. It must follow any other name: without
// it, somebody has forgotten the name, as in "raftlock run -- sh -c ...".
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

var errRunArguments = errors.New("raftlock run takes one lock's name, then --, then a command: raftlock run nightly-report -- ./report.sh")

// explainRunFlag recognizes a command that was given without "--", as flock takes it. Its flags
// are then parsed as ours.
func explainRunFlag(cmd *cobra.Command, err error) error {
	if cmd.Flags().NArg() > 1 {
		return errRunArguments
	}
	return err
}

// wardenVerb is the hidden command that holds the lock and is the parent of the user's command (see
// internal/runner).
const wardenVerb = runner.WardenVerb

func newWarden() *cobra.Command {
	return &cobra.Command{
		Use:    wardenVerb + " LINE ALARM",
		Hidden: true,
		Args:   cobra.ExactArgs(2),
		RunE: func(cmd *cobra.Command, args []string) error {
			line, err1 := strconv.Atoi(args[0])
			alarm, err2 := strconv.Atoi(args[1])
			if err := errors.Join(err1, err2); err != nil {
				return internalOnly(err)
			}
			return internalOnly(runner.Warden(cmd.Context(), line, alarm))
		},
	}
}

// witnessVerb is the hidden command that tells raftlock run which signals were sent to its whole
// process group (see internal/runner).
const witnessVerb = "__witness"

func newWitness() *cobra.Command {
	return &cobra.Command{
		Use:    witnessVerb,
		Hidden: true,
		Args:   cobra.NoArgs,
		RunE:   func(*cobra.Command, []string) error { return internalOnly(runner.Witness()) },
	}
}

// internalOnly returns the error of a hidden command that has no runner.
func internalOnly(err error) error {
	if err == nil {
		return nil
	}
	return exit(runner.ExitUsage, fmt.Errorf("%w; only raftlock run may start this command", err))
}
