package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"os/exec"
	"path/filepath"
	"runtime/debug"
	"slices"
	"strconv"
	"strings"

	"github.com/raftlock/raftlock/bench/load"
)

const (
	growthFactor = 100
	// Work is repeated until it has used -duration/budgetShare of CPU time.
	budgetShare = 20
)

// These are the systems whose features are measured, with besideEtcd.
const (
	systemNow    = "RaftLock"
	systemBefore = "before"
)

// costKey says what a cost belongs to.
type costKey struct {
	feature      *feature
	what, system string
	large        bool
}

// itemCost is the CPU time for one item in microseconds, and the memory.
type itemCost struct{ servers, client, serversMB, clientMB float64 }

// costs has one value for each round.
type costs struct {
	rounds map[costKey][]itemCost
	rows   []costKey // without system and size
}

func featureNames() (names []string) {
	for _, f := range features {
		names = append(names, f.name)
	}
	return names
}

// measureFeatures measures the chosen features and prints the tables. A feature that fails does not stop the others.
func measureFeatures(ctx context.Context, opt options, p programs, dir string, out io.Writer) (err error) {
	all := costs{rounds: make(map[costKey][]itemCost)}
	for i := range features {
		f := &features[i]
		if !slices.Contains(opt.features, f.name) {
			continue
		}
		systems := []string{systemNow}
		if opt.before != "" {
			systems = append(systems, systemBefore)
		}
		if f.etcd && opt.compares(besideEtcd) {
			systems = append(systems, besideEtcd)
		}
		_, _ = fmt.Fprintf(out, "%s ", f.name)
		var failed error
		for round := 0; round < opt.rounds && failed == nil && ctx.Err() == nil; round++ {
			for _, system := range systems {
				failed = errors.Join(failed, all.measure(ctx, opt, p, dir, costKey{feature: f, system: system, large: true}))
				if f.unit != "" {
					failed = errors.Join(failed, all.measure(ctx, opt, p, dir, costKey{feature: f, system: system}))
				}
			}
			slices.Reverse(systems)
		}
		err = errors.Join(err, failed)
	}
	_, _ = fmt.Fprint(out, "\n\n")
	all.print(out)
	return cmp.Or(ctx.Err(), err)
}

// measure runs one trial.
func (c *costs) measure(ctx context.Context, opt options, p programs, dir string, k costKey) error {
	size := k.feature.usual
	if k.large {
		size *= growthFactor
	}
	if k.system == systemBefore {
		p.sidecar, p.cli, p.tree = opt.before, filepath.Join(filepath.Dir(opt.before), "raftlock"), cmp.Or(opt.beforeTree, p.tree)
	}
	debug.FreeOSMemory() // this process is the Go client
	t := newTrial(ctx, opt, p, dir, size)
	if k.system == besideEtcd {
		t.etcdFeature(k.feature.name)
	} else {
		if k.large {
			t.control = newTrial(ctx, opt, p, dir, 0)
		}
		k.feature.measure(t)
	}
	if t.close(); t.Err != nil {
		return fmt.Errorf("%s of %s at size %d: %w (the logs are in %s)", k.feature.name, k.system, size, t.Err, t.all.dir)
	}
	sums := make(map[string]load.Cost)
	for _, one := range t.Costs {
		sum := sums[one.What]
		one.Items, one.Servers, one.Client = one.Items+sum.Items, one.Servers+sum.Servers, one.Client+sum.Client
		sums[one.What] = one
		if row := (costKey{feature: k.feature, what: one.What}); !slices.Contains(c.rows, row) {
			c.rows = append(c.rows, row)
		}
	}
	for what, sum := range sums {
		k.what = what
		each := 1e6 / float64(sum.Items)
		c.rounds[k] = append(c.rounds[k], itemCost{sum.Servers.Seconds() * each, sum.Client.Seconds() * each, sum.ServersMB, sum.ClientMB})
	}
	return nil
}

// etcdFeature starts one server, and lets bench/others measure the feature.
func (t *trial) etcdFeature(name string) {
	e, err := startEtcd(t.ctx, t.all, t.net, t.programs, 1, 1)
	if !t.OK(err) {
		return
	}
	trial, _ := json.Marshal(load.Trial{
		Feature: name, Size: t.size, Seed: t.opt.seed, Budget: t.Budget,
		Server: e.servers[0].address, PID: e.servers[0].cmd.Process.Pid, CLI: t.etcdctl, Dir: t.all.dir,
	})
	said, err := exec.CommandContext(t.ctx, t.others, "feature", string(trial)).Output()
	if failed, ok := errors.AsType[*exec.ExitError](err); ok {
		err = fmt.Errorf("%w: %s", err, failed.Stderr)
	}
	if t.OK(err) {
		t.OK(json.Unmarshal(said, &t.Costs))
	}
}

// of returns the medians of a row's rounds. They are 0 if it was not measured.
func (c *costs) of(k costKey, system string, large bool) itemCost {
	k.system, k.large = system, large
	field := func(of func(itemCost) float64) float64 {
		var values []float64
		for _, round := range c.rounds[k] {
			values = append(values, of(round))
		}
		if values == nil {
			return 0
		}
		return median(values)
	}
	return itemCost{
		field(func(x itemCost) float64 { return x.servers }), field(func(x itemCost) float64 { return x.client }),
		field(func(x itemCost) float64 { return x.serversMB }), field(func(x itemCost) float64 { return x.clientMB }),
	}
}

func (x itemCost) total() float64 { return x.servers + x.client }
func (x itemCost) cpu() string    { return number(x.servers) + " + " + number(x.client) }
func (x itemCost) memory() string { return number(x.serversMB) + " + " + number(x.clientMB) }

// number has three digits, or more before the point. What was not measured is a dash.
func number(x float64) string {
	switch {
	case !(x > 0) || math.IsInf(x, 0):
		return "-"
	case x >= 100:
		return strconv.FormatFloat(x, 'f', 0, 64)
	}
	return strconv.FormatFloat(x, 'g', 3, 64)
}

// rankedRow is a row of a table that begins with its worst ratio.
type rankedRow struct {
	ratio float64
	cells []string
}

func (c *costs) print(out io.Writer) {
	var growth, beside, etcd []rankedRow
	add := func(table *[]rankedRow, ratio float64, cells ...string) {
		if number(ratio) != "-" {
			*table = append(*table, rankedRow{ratio, append([]string{number(ratio)}, cells...)})
		}
	}
	for _, k := range c.rows {
		f := k.feature
		size := ""
		if f.unit != "" {
			size = fmt.Sprintf("%d %s", f.usual*growthFactor, f.unit)
		}
		usual, large, before := c.of(k, systemNow, false), c.of(k, systemNow, true), c.of(k, systemBefore, true)
		theirUsual, theirs := c.of(k, besideEtcd, false), c.of(k, besideEtcd, true)
		if k.what == load.CostBeside {
			alone := func(system string) float64 {
				return c.of(costKey{feature: f, what: load.CostAlone}, system, true).servers
			}
			add(&beside, large.servers/alone(systemNow), f.name, size, number(alone(systemNow)), number(large.servers), number(large.serversMB),
				number(before.servers/alone(systemBefore)), number(before.servers))
		}
		add(&growth, large.total()/usual.total(), f.name+": "+k.what, size, usual.cpu(), large.cpu(), usual.memory(), large.memory(),
			number(before.total()/c.of(k, systemBefore, false).total()), before.cpu())
		add(&etcd, large.servers/theirs.servers, f.name+": "+k.what, size, large.cpu(), theirs.cpu(), number(large.serversMB), number(theirs.serversMB),
			number(usual.servers/theirUsual.servers), number(before.servers/theirs.servers))
	}
	printRanked(out, "The servers' CPU time for an unrelated lock and its release, in us: beside the feature, divided by alone.", beside,
		"ratio", "feature", "size", "alone", "beside", "MB", "before: ratio", "before: beside")
	printRanked(out, "CPU time for one item in us, and memory, as servers + client: at the large size, divided by a hundredth of that size.", growth,
		"ratio", "item", "large size", "usual", "large", "usual MB", "large MB", "before: ratio", "before: large")
	printRanked(out, "The server's CPU time for one item at the large size, divided by etcd's. Times are in us, as server + client.", etcd,
		"ratio", "item", "size", "RaftLock", "etcd", "MB", "etcd's MB", "ratio at usual size", "before: ratio")
}

// printRanked prints a table, the worst ratio first. It leaves out the columns in which nothing was measured.
func printRanked(out io.Writer, title string, table []rankedRow, head ...string) {
	if len(table) == 0 {
		return
	}
	slices.SortStableFunc(table, func(a, b rankedRow) int { return cmp.Compare(b.ratio, a.ratio) })
	rows := [][]string{head}
	for _, row := range table {
		rows = append(rows, row.cells)
	}
	for column := len(head) - 1; column > 0; column-- {
		if !slices.ContainsFunc(rows[1:], func(row []string) bool { return strings.Trim(row[column], "-+ ") != "" }) {
			for i := range rows {
				rows[i] = slices.Delete(rows[i], column, column+1)
			}
		}
	}
	_, _ = fmt.Fprintf(out, "%s\n\n", title)
	printTable(out, rows)
}
