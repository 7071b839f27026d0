package main

import (
	"context"
	"fmt"
	"os"
	"regexp"
	"time"

	"github.com/raftlock/raftlock/tests/helpers/mutant"
)

// schedules are the tests that run random schedules of the simulator, with the seed in
// RAFTLOCK_SEED. TestSeed has many faults in a short time. TestLife has an hour of
// ordinary use. TestReplacement loses hosts for good. Each may find what the others hide.
var schedules = story{"tests/sim", "^(TestSeed|TestLife|TestReplacement)$"}

// seek switches off one rule at a time and runs random schedules until one fails, or
// until all seeds are used up. The schedules know nothing of the rule. seek reports
// whether all rules were noticed.
func (r *runner) seek(ctx context.Context, rules []mutant.Mutant, s story, seeds int) (bool, error) {
	scratch, err := os.MkdirTemp("", "hunt-")
	if err != nil {
		return false, err
	}
	defer os.RemoveAll(scratch)

	began := time.Now()
	binaries, err := r.compile(ctx, []mutant.Mutant{{Package: s.pkg}}, scratch)
	if err != nil {
		return false, err
	}
	run := func(rule string, seed int) outcome {
		return r.test(ctx, binaries[s.pkg], s.test, rule, fmt.Sprintf("RAFTLOCK_SEED=%d", seed), "GOMAXPROCS=1")
	}
	whole := make(chan outcome, 1)
	go func() { whole <- run("", 1) }() // beside the others: it takes the longest
	width := 0
	for _, rule := range rules {
		width = max(width, len(rule.Name))
	}
	caught := 0
	needed := make([]int, len(rules))
	r.each(len(rules), func(i int) outcome {
		var o outcome
		for needed[i] < seeds && ctx.Err() == nil {
			needed[i]++
			if o = run(rules[i].Name, needed[i]); o.verdict != passed {
				break
			}
		}
		return o
	}, func(i int, o outcome) {
		word, detail := "not caught", fmt.Sprintf("in %d seeds", needed[i])
		if o.verdict == failed || o.verdict == hung {
			caught++
			word, detail = "caught    ", fmt.Sprintf("seed %d: %s", needed[i], complaint(o))
		}
		fmt.Fprintf(r.out, "%s %-*s %s\n", word, width, rules[i].Name, detail)
		if r.verbose {
			fmt.Fprint(r.out, indent(o.output))
		}
	})
	if o := <-whole; o.verdict != passed {
		return false, fmt.Errorf("with every rule in, a schedule %s\n%s", o.verdict, indent(o.output))
	}
	fmt.Fprintf(r.out, "%d mutants, %d caught, %s\n", len(rules), caught, since(began))
	return caught == len(rules), ctx.Err()
}

// complaints matches the lines in which the simulator reports a failure, or a program
// its panic.
var complaints = regexp.MustCompile(`(?m) at \S+, seed \d+: (.*)|^(panic: .*)`)

// complaint returns the first of these lines.
func complaint(o outcome) string {
	if o.verdict == hung {
		return "hung"
	}
	if m := complaints.FindStringSubmatch(o.output); m != nil {
		return m[1] + m[2]
	}
	return "failed"
}
