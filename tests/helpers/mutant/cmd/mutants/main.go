// Command mutants takes each safety rule out (tests/helpers/mutant), one at a time, and runs the
// test that guards the rule. If the test still passes, it guards nothing.
//
// Each package is compiled once, with all mutants. First its tests run with all
// rules on, and must pass. Then they run once for each rule with that rule off, and
// must fail. With -seeds the command does not run these tests. Instead it runs random
// schedules of the simulator, at most that many for each rule, until one of them fails.
//
// The output has one line for each rule, and a total. The command exits with 1 if a
// rule was not noticed, if a test failed with all rules on, or if a test could not be
// run.
//
// It starts as many goroutines as -jobs says, and waits for them before it prints the
// total. It also waits for each test binary that it starts. No binary runs for much
// longer than -timeout.
//
// # What random schedules cannot find
//
// Only their own tests guard these rules. A name that ends in a hyphen is a prefix.
//
//   - No schedule forges a resume, or repeats an open after one: fsm-resume-process,
//     agent-repeat-restarts, session-attach-confirmed.
//   - No schedule recovers a cluster, or has sessions while disks lose entries: fsm-jump-attachments,
//     recover-, fsm-reborn-.
//   - No checker compares tokens with the clock: jump-first, jump-wait, jump-short, jump-order.
//   - No schedule has thousands of concurrent requests: agent-reader-blocks, agent-upkeep,
//     session-upkeep, session-resume-room.
//   - No schedule has an old kernel: session-stream-bound, session-unbound-v, sdk-stream-bound,
//     session-key-, sdk-process-key, session-hang-up, session-unwatched-stays.
//   - No application makes these calls: sdk-plain-unknown, sdk-plain-once, sdk-all-, sdk-again-,
//     sdk-hold-at-most, election-.
//   - No checker looks at an error's reason, or at these locks that stay taken too long:
//     agent-quorum-told, sdk-undo-.
//   - The agent and the SDK both keep the rule: session-lost-release, sdk-lost-release, session-v-back,
//     sdk-v-back, session-ttl-earlier.
//   - A reconcile omits cancelled acquires anyway: sdk-cancel-keep.
//   - Links keep their order anyway: fsm-reconcile-next, session-reconcile-next, session-app-next,
//     sdk-reconcile-next, fsm-cancel-unseen.
//   - Raft refuses a former leader's proposals anyway: fsm-term, establish-term.
//   - The case is too rare: confirm-wrong-server, sim-raft-server, some of roles-.
//   - The code is not simulated: uds-, link-, run-, boot-, data-, probe-, progress-, policy-, service-,
//     session-listed-policy.
package main

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"regexp"
	"runtime"
	"slices"
	"time"

	"github.com/raftlock/raftlock/tests/helpers/mutant"
)

func main() {
	run := flag.String("run", ".", "take out only the rules whose names match this regular `expression`")
	timeout := flag.Duration("timeout", 2*time.Minute, "timeout for one run of one test")
	jobs := flag.Int("jobs", runtime.NumCPU(), "how many tests to run at a time")
	seeds := flag.Int("seeds", 0, "run up to this many random simulator schedules for each rule, instead of its test")
	verbose := flag.Bool("v", false, "print what each test printed")
	flag.Parse()

	names, err := regexp.Compile(*run)
	if err != nil || flag.NArg() > 0 || *jobs < 1 {
		fmt.Fprintln(os.Stderr, "usage: mutants [-run regexp] [-seeds n] [-timeout d] [-jobs n] [-v]")
		os.Exit(2)
	}

	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	r := runner{timeout: *timeout, jobs: *jobs, verbose: *verbose, out: os.Stdout}
	if err := r.load(ctx); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	rules := slices.DeleteFunc(slices.Clone(r.mutants), func(m mutant.Mutant) bool { return !names.MatchString(m.Name) })
	if len(rules) == 0 {
		fmt.Fprintf(os.Stderr, "no rule matches %q\n", *run)
		os.Exit(2)
	}
	var ok bool
	if *seeds > 0 {
		ok, err = r.seek(ctx, rules, schedules, *seeds)
	} else {
		ok, err = r.run(ctx, rules)
	}
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
	}
	if err != nil || !ok {
		os.Exit(1)
	}
}
