package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"runtime/debug"
	"slices"
	"strconv"

	"github.com/raftlock/raftlock/tests/bench/load"
)

// featureFlags are the flags that apply to -features.
var featureFlags = []string{"features", "seed", "rounds", "duration", "beside", "sidecar", "cli", "programs", "dir"}

// costKey says what a cost belongs to.
type costKey struct {
	what string
	size int
	etcd bool
}

// costs has the measurements of one feature, in the order of the rounds.
type costs map[costKey][]load.Cost

// rankedRow is a row of a table that begins with its worst ratio.
type rankedRow struct {
	ratio float64
	cells []string
}

// rankings has the rows of the tables that -features prints.
type rankings struct{ beside, growth, etcd []rankedRow }

func featureNames() (names []string) {
	for _, f := range features {
		names = append(names, f.name)
	}
	return names
}

// measureFeatures measures the chosen features and prints the tables. A feature that fails does not stop the others.
func measureFeatures(ctx context.Context, opt options, p programs, dir string, out io.Writer) (err error) {
	var tables rankings
	for _, f := range features {
		if !slices.Contains(opt.features, f.name) || ctx.Err() != nil {
			continue
		}
		_, _ = fmt.Fprintf(out, "%s ", f.name)
		c, failed := f.measureRounds(ctx, opt, p, dir)
		if err = errors.Join(err, failed); failed == nil {
			tables.add(f, c)
		}
	}
	_, _ = fmt.Fprint(out, "\n\nEach ratio is the median over pairs of measurements, so it may differ from the ratio of the medians beside it.\n\n")
	printRanked(out, "CPU time for an unrelated lock and its release in us, and memory, as servers + client. The ratio is the servers' time beside the feature, divided by alone.", tables.beside,
		"feature", "alone", "beside", "MB")
	printRanked(out, "CPU time for one item in us, and memory, as servers + client. The ratio is the time at the large size, divided by that at the smaller, for the servers or the client, whichever is higher.", tables.growth,
		"item", "large size", "smaller", "at smaller", "at large", "MB at smaller", "MB at large")
	printRanked(out, "CPU time for one item in us, and memory, as server + client. The ratio is the agent's time, divided by that of etcd's server.", tables.etcd,
		"item", "size", "RaftLock", "etcd", "MB", "etcd's MB")
	return cmp.Or(ctx.Err(), err)
}

// measureRounds runs a trial for each size and system in each round. The order is reversed from round to round.
func (f feature) measureRounds(ctx context.Context, opt options, p programs, dir string) (costs, error) {
	var order []costKey
	for _, size := range f.sizes {
		order = append(order, costKey{size: size})
		if load.Features[f.name] != nil && opt.compares(besideEtcd) && (size == f.sizes[0] || size == slices.Max(f.sizes)) {
			order = append(order, costKey{size: size, etcd: true})
		}
	}
	c := make(costs)
	for range opt.rounds {
		for _, k := range order {
			debug.FreeOSMemory() // this process is the Go client
			t := newTrial(ctx, opt, p, dir, f.name, k.size)
			if k.etcd {
				t.measureEtcd()
			} else {
				if k.size == slices.Max(f.sizes) {
					t.control = newTrial(ctx, opt, p, dir, f.name, 0)
				}
				f.measure(t)
			}
			if t.close(); t.Err != nil {
				return nil, fmt.Errorf("%s with %d %s: %w", f.name, k.size, f.unit, t.Err)
			}
			for _, cost := range t.Costs {
				k.what = cost.What
				c[k] = append(c[k], cost)
			}
		}
		slices.Reverse(order)
	}
	return c, nil
}

// add adds the rows of a feature.
func (r *rankings) add(f feature, c costs) {
	for k, ours := range c {
		item, size := f.name+": "+k.what, fmt.Sprintf("%d %s", k.size, f.unit)
		if theirs := c[costKey{k.what, k.size, true}]; !k.etcd && theirs != nil {
			r.etcd = append(r.etcd, rankedRow{ratio(ours, theirs).Servers, []string{item, size, cpu(ours), cpu(theirs), memory(ours), memory(theirs)}})
		}
		switch {
		case k.etcd || k.size != slices.Max(f.sizes) || k.what == load.CostAlone:
		case k.what == load.CostBeside:
			alone := c[costKey{what: load.CostAlone, size: k.size}]
			r.beside = append(r.beside, rankedRow{ratio(ours, alone).Servers, []string{f.name + ": " + size, cpu(alone), cpu(ours), memory(ours)}})
		default:
			var worst rankedRow
			for _, smaller := range f.sizes[:len(f.sizes)-1] {
				small := c[costKey{what: k.what, size: smaller}]
				if x := ratio(ours, small); max(x.Servers, x.Client) > worst.ratio {
					worst = rankedRow{max(x.Servers, x.Client), []string{item, size, strconv.Itoa(smaller), cpu(small), cpu(ours), memory(small), memory(ours)}}
				}
			}
			r.growth = append(r.growth, worst)
		}
	}
}

// medians returns the medians of n pairs of figures.
func medians(n int, use func(i int) load.Use) load.Use {
	servers, client := make([]float64, n), make([]float64, n)
	for i := range n {
		servers[i], client[i] = use(i).Servers, use(i).Client
	}
	return load.Use{Servers: median(servers), Client: median(client)}
}

// ratio returns the median of the ratios of CPU times that were measured one after the other. It is 0 if there was no server.
func ratio(a, b []load.Cost) load.Use {
	return medians(len(a), func(i int) load.Use {
		x, y := a[i].Micros, b[i*len(b)/len(a)].Micros // a may have several turns in a round
		return load.Use{Servers: x.Servers / cmp.Or(y.Servers, 1), Client: x.Client / y.Client}
	})
}

func cpu(c []load.Cost) string {
	return sum(medians(len(c), func(i int) load.Use { return c[i].Micros }))
}

func memory(c []load.Cost) string {
	return sum(medians(len(c), func(i int) load.Use { return c[i].MB }))
}

func sum(u load.Use) string { return number(u.Servers) + " + " + number(u.Client) }

// number has three digits, or more before the point.
func number(x float64) string {
	if x >= 100 {
		return strconv.FormatFloat(x, 'f', 0, 64)
	}
	return strconv.FormatFloat(x, 'g', 3, 64)
}

// printRanked prints a table, the worst ratio first. It leaves out an empty one.
func printRanked(out io.Writer, title string, table []rankedRow, head ...string) {
	if len(table) == 0 {
		return
	}
	slices.SortFunc(table, func(a, b rankedRow) int { return cmp.Compare(b.ratio, a.ratio) })
	rows := [][]string{append([]string{"ratio"}, head...)}
	for _, row := range table {
		rows = append(rows, append([]string{number(row.ratio)}, row.cells...))
	}
	_, _ = fmt.Fprintf(out, "%s\n\n", title)
	printTable(out, rows)
}
