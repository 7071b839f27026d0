package main

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"slices"
	"time"

	"github.com/raftlock/raftlock/tests/bench/load"
)

const (
	// slowerMax is how many times the CPU time of -before a row may take.
	slowerMax = 1.1
	// elapsedMax is the same for its real time, which varies much more.
	elapsedMax = 2.0
	// A row seems slower if more than half of its turns are, and fails if more than two thirds are.
	seems, fails = 1. / 2, 2. / 3
	// extraRoundsMax is how often a row that fails is measured again with new processes.
	extraRoundsMax = 2
	// shareMin is the least share of a row's CPU time at which its servers or its client are judged. Less is mostly idle work.
	shareMin = 0.1
)

// turns says how many turns a row gets in a round. A slow one stops early.
type turns struct {
	least, most int
	within      time.Duration
}

var (
	usualTurns  = turns{3, 7, time.Second}
	slowerTurns = turns{5, 25, 15 * time.Second} // for as long as it seems slower
)

func (t turns) allow(taken int, took time.Duration) bool {
	return taken < t.least || taken < t.most && took < t.within
}

// side is what a trial measures.
type side int

const (
	ours side = iota
	before
	etcd
)

// rounds measures features.
type rounds struct {
	options
	programs map[side]programs
	dir      string
}

// measure measures each size of a feature in each round. Then it adds rounds for the rows that fail the comparison with -before.
func (r rounds) measure(ctx context.Context, f feature, out io.Writer) (costs, error) {
	c, sizes, sides := make(costs), slices.Clone(f.sizes), []side{ours}
	ends := slices.Compact([]int{sizes[0], slices.Max(sizes)})
	if r.before != "" {
		sizes, sides = slices.Clone(ends), append(sides, before)
	}
	for range r.rounds {
		for _, size := range sizes {
			all := sides
			if load.Features[f.name] != nil && r.compares(besideEtcd) && slices.Contains(ends, size) {
				all = append(all, etcd)
			}
			if err := r.one(ctx, f, size, all, c, func(what string) bool { return r.rows.MatchString(f.item(what)) }); err != nil {
				return nil, err
			}
		}
		slices.Reverse(sizes)
	}
	for _, size := range ends {
		for range extraRoundsMax {
			var slower []string
			for k := range c {
				if k.side == before && k.size == size && c.slower(k.what, size) > fails {
					slower = append(slower, k.what)
				}
			}
			if slower == nil {
				break
			}
			_, _ = fmt.Fprintf(out, "%s with %d %s is measured again: %q\n", f.name, size, f.unit, slower)
			if err := r.one(ctx, f, size, sides, c, func(what string) bool { return slices.Contains(slower, what) }); err != nil {
				return nil, err
			}
		}
	}
	return c, nil
}

// slower returns the share of a row's turns that took too long: for the servers, for the client or in real time,
// whichever is highest.
func (c costs) slower(what string, size int) float64 {
	now, old := c[costKey{what, size, ours}], c[costKey{what, size, before}]
	var servers, client, elapsed int
	pairs := min(len(now), len(old))
	for i := range pairs {
		x, y := now[i].Micros, old[i].Micros
		least := shareMin * (x.Servers + x.Client)
		if x.Servers > max(least, slowerMax*y.Servers) {
			servers++
		}
		if x.Client > max(least, slowerMax*y.Client) {
			client++
		}
		if now[i].Elapsed > elapsedMax*old[i].Elapsed {
			elapsed++
		}
	}
	return float64(max(servers, client, elapsed)) / float64(max(pairs, 1))
}

// runner is the process of one side's trial.
type runner struct {
	*child
	reports *json.Decoder
	next    string // the row that it is ready to measure
	record  func(load.Cost)
}

// one runs a trial for each side, and adds the costs that are wanted to c.
func (r rounds) one(ctx context.Context, f feature, size int, sides []side, c costs, wanted func(what string) bool) (err error) {
	var runners []*runner
	for _, s := range sides {
		t := newTrial(ctx, r.options, r.programs[s], r.dir, f.name, size)
		defer func() { t.OK(err); t.close(); err = t.Err }()
		o := t.process(r.options)
		if s == etcd {
			o = t.etcdProcess()
		}
		p, err := t.all.start("trial", o)
		if !t.OK(err) {
			return t.Err
		}
		context.AfterFunc(t.Ctx, func() { _ = p.cmd.Process.Kill() })
		runners = append(runners, &runner{child: p, reports: json.NewDecoder(p.stdout), record: func(cost load.Cost) {
			k := costKey{cost.What, size, s}
			c[k] = append(c[k], cost)
		}})
	}
	more := func(what string, taken int, took time.Duration) bool {
		return wanted(what) && (usualTurns.allow(taken, took) || c.slower(what, size) > seems && slowerTurns.allow(taken, took))
	}
	if err := takeTurns(runners, more); err != nil {
		return fmt.Errorf("%s with %d %s: %w", f.name, size, f.unit, err)
	}
	return nil
}

// takeTurns follows the rows of the first runner that has not ended. Those that are at the same row take turns for as long as
// more says so, and their order is reversed from turn to turn.
func takeTurns(runners []*runner, more func(what string, taken int, took time.Duration) bool) (err error) {
	for _, p := range runners {
		err = cmp.Or(err, p.read())
	}
	order := slices.Clone(runners)
	for _, first := range runners {
		for first.next != "" && err == nil {
			what, begin := first.next, time.Now()
			for taken, again := 0, true; again && err == nil; taken++ {
				again = more(what, taken, time.Since(begin))
				for _, p := range order {
					if p.next == what {
						err = cmp.Or(err, json.NewEncoder(p.stdin).Encode(again), p.read())
					}
				}
				slices.Reverse(order)
			}
		}
	}
	return err
}

// read waits for the next report.
func (p *runner) read() error {
	var report load.Report
	if err := p.reports.Decode(&report); err != nil {
		said, _ := os.ReadFile(p.log)
		return fmt.Errorf("%s: %w: %s", p.start.path, err, said)
	}
	for _, cost := range report.Costs {
		p.record(cost)
	}
	p.next = report.Next
	return nil
}
