package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"regexp"
	"slices"
	"strconv"
)

// minimise searches for the few faults that make a seed fail. It leaves out half of the
// faults, then quarters, and at last single ones, and keeps them out if the seed still
// fails. It ends when each remaining fault is necessary, and returns the run with the
// fewest faults.
func (p program) minimise(ctx context.Context, o outcome) (outcome, error) {
	left, err := strikes(o.events)
	if err != nil {
		return o, err
	}
	for size := (len(left) + 1) / 2; size > 0; {
		before := len(left)
		for at := 0; at < len(left); {
			chunk := left[at:min(at+size, len(left))]
			less := p
			less.omit = append(slices.Clone(p.omit), chunk...)
			slices.Sort(less.omit)
			now := less.run(ctx, o.seed)
			if ctx.Err() != nil {
				return o, ctx.Err()
			}
			if !now.failed {
				now.forget()
				at += size
				continue
			}
			if len(o.omit) > 0 {
				o.forget()
			}
			p, o = less, now
			left = slices.Delete(left, at, at+len(chunk))
		}
		if size > 1 || len(left) == before {
			size /= 2
		}
	}
	return o, nil
}

// struck matches the line of a fault in a run's events.
var struck = regexp.MustCompile(`(?m)^ *(\S+) note fault (\d+): (.*)$`)

// strikes returns the numbers of the faults in a run.
func strikes(events string) (numbers list, err error) {
	b, err := os.ReadFile(events)
	if err != nil {
		return nil, err
	}
	for _, m := range struck.FindAllSubmatch(b, -1) {
		n, err := strconv.Atoi(string(m[2]))
		if err != nil {
			return nil, err
		}
		numbers = append(numbers, n)
	}
	return numbers, nil
}

// tellFaults prints the faults of a run, with their times.
func (o outcome) tellFaults(out io.Writer) {
	b, err := os.ReadFile(o.events)
	if err != nil {
		fmt.Fprintln(out, err)
	}
	for _, m := range struck.FindAllSubmatch(b, -1) {
		fmt.Fprintf(out, "\t%14s  fault %s: %s\n", m[1], m[2], m[3])
	}
}
