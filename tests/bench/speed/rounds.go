package main

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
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

// measure measures a feature in each round. Then it adds rounds for the rows that fail the comparison with -before.
func (r rounds) measure(ctx context.Context, f feature, out io.Writer) (costs, error) {
	c, trials := make(costs), make(map[int][]side)
	for _, size := range f.sizes {
		isEnd := size == f.sizes[0] || size == slices.Max(f.sizes)
		if r.before == "" {
			trials[size] = []side{ours}
		} else if isEnd {
			trials[size] = []side{ours, before}
		}
		if isEnd && load.Features[f.name] != nil && r.compares(besideEtcd) {
			trials[size] = append(trials[size], etcd)
		}
	}
	for range r.rounds {
		if err := r.one(ctx, f, trials, c, func(what string, _ int) bool { return r.rows.MatchString(f.item(what)) }); err != nil {
			return nil, err
		}
	}
	for range extraRoundsMax {
		failing := make(map[costKey]bool)
		clear(trials)
		for k := range c {
			if k.side == before && c.slower(k.what, k.size) > fails {
				_, _ = fmt.Fprintf(out, "%s, with %d %s, is measured again\n", f.item(k.what), k.size, f.unit)
				failing[k], trials[k.size] = true, []side{ours, before}
			}
		}
		if err := r.one(ctx, f, trials, c, func(what string, size int) bool { return failing[costKey{what, size, before}] }); err != nil {
			return nil, err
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

// one is a round. It has a trial for each size and side, and adds the costs that are wanted to c. All trials start at once,
// because a new cluster mostly waits.
func (r rounds) one(ctx context.Context, f feature, trials map[int][]side, c costs, wanted func(what string, size int) bool) (err error) {
	runners, sizes := make(map[int][]*runner), slices.Sorted(maps.Keys(trials))
	for _, size := range sizes {
		for _, s := range trials[size] {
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
			p.name = fmt.Sprintf("%s with %d %s, at %s", f.name, size, f.unit, o.path)
			runners[size] = append(runners[size], &runner{child: p, reports: json.NewDecoder(p.stdout), record: func(cost load.Cost) {
				k := costKey{cost.What, size, s}
				c[k] = append(c[k], cost)
			}})
		}
	}
	for _, size := range sizes {
		for _, p := range runners[size] {
			if err := p.read(); err != nil {
				return err
			}
		}
	}
	for _, size := range sizes {
		if err := takeTurns(runners[size], func(what string, taken int, took time.Duration) bool {
			return wanted(what, size) && (usualTurns.allow(taken, took) || c.slower(what, size) > seems && slowerTurns.allow(taken, took))
		}); err != nil {
			return err
		}
	}
	return nil
}

// takeTurns follows the rows of the first runner that has not ended. Those that are at the same row take turns for as long as
// more says so, and their order is reversed from turn to turn.
func takeTurns(runners []*runner, more func(what string, taken int, took time.Duration) bool) (err error) {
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
		return fmt.Errorf("%s: %w: %s", p.name, err, said)
	}
	for _, cost := range report.Costs {
		p.record(cost)
	}
	p.next = report.Next
	return nil
}
