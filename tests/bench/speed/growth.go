package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"time"

	"github.com/raftlock/raftlock/tests/bench/load"
)

// featureFlags are the flags that apply to -features.
var featureFlags = []string{"features", "rows", "seed", "rounds", "duration", "beside", "before", "before-source", "sidecar", "cli", "programs", "dir"}

// costKey says what a cost belongs to.
type costKey struct {
	what string
	size int
	side side
}

// costs has the measurements of one feature, in the order of the rounds.
type costs map[costKey][]load.Cost

// rankedRow is a row of a table that begins with its worst ratio.
type rankedRow struct {
	ratio float64
	cells []string
}

// rankings has the rows of the tables that -features prints.
type rankings struct {
	beside, growth, etcd, before []rankedRow
	slower                       []error // the rows that fail the comparison with -before
}

func featureNames() (names []string) {
	for _, f := range features {
		names = append(names, f.name)
	}
	return names
}

// chooseFeatures returns the features of a list. If two builds are compared, "all" leaves out the clients that both share.
func chooseFeatures(list string, twoBuilds bool) (chosen []feature, err error) {
	names := featureNames()
	if list != "all" {
		names, err = choose("features", list, names)
	} else if twoBuilds {
		names = slices.DeleteFunc(names, func(name string) bool { return name == "node" || name == "java" })
	}
	return slices.DeleteFunc(slices.Clone(features), func(f feature) bool { return !slices.Contains(names, f.name) }), err
}

// measureFeatures measures the chosen features and prints the tables. A feature that fails does not stop the others.
func measureFeatures(ctx context.Context, opt options, p programs, dir string, out io.Writer) (err error) {
	r := rounds{options: opt, dir: dir, programs: map[side]programs{ours: p, etcd: p}}
	if opt.before != "" {
		if r.programs[before], err = buildBefore(ctx, opt, p, dir); err != nil {
			return err
		}
	}
	var tables rankings
	for _, f := range opt.features {
		if ctx.Err() != nil {
			break
		}
		begin := time.Now()
		c, failed := r.measure(ctx, f, out)
		_, _ = fmt.Fprintf(out, "%s took %v\n", f.name, time.Since(begin).Round(time.Second))
		if err = errors.Join(err, failed); failed == nil {
			tables.add(f, c)
		}
	}
	_, _ = fmt.Fprint(out, "\nEach ratio is the median over pairs of measurements, so it may differ from the ratio of the medians beside it.\n\n")
	printRanked(out, "CPU time for an unrelated lock and its release in us, and memory, as servers + client. The ratio is the servers' time beside the feature, divided by alone.", tables.beside,
		"feature", "alone", "beside", "MB")
	printRanked(out, "CPU time for one item in us, and memory, as servers + client. The ratio is the time at the large size, divided by that at the smaller, for the servers or the client, whichever is higher.", tables.growth,
		"item", "large size", "smaller", "at smaller", "at large", "MB at smaller", "MB at large")
	printRanked(out, "CPU time for one item in us, and memory, as server + client. The ratio is the agent's time, divided by that of etcd's server. The next column is the same for the clients.", tables.etcd,
		"client", "item", "size", "RaftLock", "etcd", "MB", "etcd's MB")
	printRanked(out, "CPU time for one item in us, as servers + client. The ratio is this build's sum, divided by that of -before. The other ratios are those of its parts, and of the real time.", tables.before,
		"item", "size", "now", "before", "servers", "client", "real time", "turns")
	return cmp.Or(ctx.Err(), errors.Join(append(tables.slower, err)...))
}

// item returns the name of a row.
func (f feature) item(what string) string { return f.name + ": " + what }

// add adds the rows of a feature.
func (r *rankings) add(f feature, c costs) {
	for k, now := range c {
		if k.side != ours {
			continue
		}
		item, size := f.item(k.what), fmt.Sprintf("%d %s", k.size, f.unit)
		if theirs := c[costKey{k.what, k.size, etcd}]; theirs != nil {
			x := ratio(now, theirs)
			r.etcd = append(r.etcd, rankedRow{x.Servers, []string{number(x.Client), item, size, cpu(now), cpu(theirs), memory(now), memory(theirs)}})
		}
		if old := c[costKey{k.what, k.size, before}]; old != nil {
			x := ratio(now, old)
			total := ratioOf(now, old, func(c load.Cost) float64 { return c.Micros.Servers + c.Micros.Client })
			elapsed := ratioOf(now, old, func(c load.Cost) float64 { return c.Elapsed })
			r.before = append(r.before, rankedRow{total, []string{item, size, cpu(now), cpu(old), number(x.Servers), number(x.Client), number(elapsed), strconv.Itoa(len(now))}})
			if c.slower(k.what, k.size) > fails {
				r.slower = append(r.slower, fmt.Errorf("%s, with %s, is slower than -before: the ratio of CPU time is %s for the servers and %s for the client (at most %v), and that of real time %s (at most %v)",
					item, size, number(x.Servers), number(x.Client), slowerMax, number(elapsed), elapsedMax))
			}
		}
		switch {
		case k.size != slices.Max(f.sizes) || k.what == load.CostAlone:
		case k.what == load.CostBeside:
			if alone := c[costKey{what: load.CostAlone, size: k.size}]; alone != nil {
				r.beside = append(r.beside, rankedRow{ratio(now, alone).Servers, []string{f.name + ": " + size, cpu(alone), cpu(now), memory(now)}})
			}
		default:
			var worst rankedRow
			for _, smaller := range f.sizes[:len(f.sizes)-1] {
				small := c[costKey{what: k.what, size: smaller}]
				if small == nil {
					continue
				}
				if x := ratio(now, small); max(x.Servers, x.Client) > worst.ratio {
					worst = rankedRow{max(x.Servers, x.Client), []string{item, size, strconv.Itoa(smaller), cpu(small), cpu(now), memory(small), memory(now)}}
				}
			}
			if worst.cells != nil {
				r.growth = append(r.growth, worst)
			}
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

// ratio returns the ratios of the CPU times. That of the servers is 0 if there were none.
func ratio(a, b []load.Cost) load.Use {
	return load.Use{
		Servers: ratioOf(a, b, func(c load.Cost) float64 { return c.Micros.Servers }),
		Client:  ratioOf(a, b, func(c load.Cost) float64 { return c.Micros.Client }),
	}
}

// ratioOf returns the median of the ratios of a figure, over the turns that both have.
func ratioOf(a, b []load.Cost, figure func(load.Cost) float64) float64 {
	ratios := make([]float64, min(len(a), len(b)))
	for i := range ratios {
		ratios[i] = figure(a[i]) / cmp.Or(figure(b[i]), 1)
	}
	return median(ratios)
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
