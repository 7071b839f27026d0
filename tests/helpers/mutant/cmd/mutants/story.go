package main

import (
	"bytes"
	"context"
	"errors"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"time"

	"github.com/raftlock/raftlock/tests/helpers/mutant"
)

// A verdict is how one run of a story ended.
type verdict string

const (
	passed verdict = "passed"
	// failed: a test failed, or the binary panicked.
	failed verdict = "failed"
	// hung: it ran for too long. If a rule is off, that counts as noticed, because the
	// story ends in time with the rule on.
	hung verdict = "hung"
	// noTest: no test has a matching name, so the result says nothing.
	noTest verdict = "no test matches"
	// notRun: the binary could not be run, or its story is broken.
	notRun verdict = "not run"
)

type outcome struct {
	verdict verdict
	// by is the name of the innermost test that failed first. It is empty if none did.
	by     string
	took   time.Duration
	output string
}

// grace is how long the process may go on after the test binary's own time limit. At
// that limit the binary prints where each goroutine was, which takes a moment. Then it
// is killed.
const grace = 10 * time.Second

// outputBytesMax is how much of a test's output is kept.
const outputBytesMax = 4 << 20

// test runs one story without one rule. If rule is empty, all rules are there.
// environment has further variables for the tests.
func (r *runner) test(ctx context.Context, b binary, pattern, rule string, environment ...string) outcome {
	ctx, cancel := context.WithTimeout(ctx, r.timeout+grace)
	defer cancel()
	cmd := exec.CommandContext(ctx, b.path,
		"-test.run="+pattern, "-test.v", "-test.failfast", "-test.count=1", "-test.timeout="+r.timeout.String())
	cmd.Dir = b.dir
	cmd.Env = append(append(os.Environ(), mutant.Variable+"="+rule), environment...)
	cmd.WaitDelay = time.Second
	var output tail
	cmd.Stdout, cmd.Stderr = &output, &output

	began := time.Now()
	err := cmd.Run()
	o := outcome{took: time.Since(began), output: output.String()}
	o.verdict = judge(err, ctx.Err(), o.output)
	o.by = firstFailure(o.output)
	return o
}

// judge returns the verdict, which depends on how the process ended and what it
// printed.
func judge(err, timeout error, output string) verdict {
	var exit *exec.ExitError
	switch {
	case !strings.Contains(output, "=== RUN"):
		if err == nil {
			return noTest
		}
		return notRun
	case errors.Is(timeout, context.Canceled):
		return notRun
	case timeout != nil, strings.Contains(output, "panic: test timed out after"):
		return hung
	case err == nil:
		return passed
	case errors.As(err, &exit):
		return failed
	default:
		return notRun
	}
}

var failure = regexp.MustCompile(`(?m)^( *)--- FAIL: (\S+)`)

// firstFailure returns the name of the innermost test that is reported as failed first.
// The line of a parent test comes before those of its subtests.
func firstFailure(output string) string {
	by, depth := "", -1
	for _, m := range failure.FindAllStringSubmatch(output, -1) {
		if len(m[1]) <= depth {
			break
		}
		by, depth = m[2], len(m[1])
	}
	return by
}

// A tail is a writer that keeps only the last outputBytesMax bytes.
type tail struct{ bytes.Buffer }

func (t *tail) Write(p []byte) (int, error) {
	n, err := t.Buffer.Write(p)
	if over := t.Len() - outputBytesMax; over > 0 {
		t.Next(over)
	}
	return n, err
}
