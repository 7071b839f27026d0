package main

import (
	"cmp"
	"fmt"
	"io"
	"math"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/raftlock/raftlock/tests/bench/load"
)

const (
	tmpfsMagic = 0x01021994
	syncCount  = 50
)

// describe prints what the figures depend on: the CPUs, the disk, the network and the options.
func describe(out io.Writer, dir string, opt options) error {
	each, err := syncTime(dir)
	if err != nil {
		return fmt.Errorf("measure the disk: %w", err)
	}
	_, _ = fmt.Fprintf(out, "%d CPUs; 4 KiB written and synced in %s: %.2f ms (median of %d)\n", runtime.NumCPU(), filepath.Dir(dir), milliseconds(each), syncCount)
	rtt, err := roundTrip()
	if err != nil {
		return fmt.Errorf("measure the network: %w", err)
	}
	_, _ = fmt.Fprintf(out, "round trip: %.2f ms; limit of an acquire (two round trips and one sync): %.2f ms\n", milliseconds(rtt), milliseconds(2*rtt+each))
	var fs syscall.Statfs_t
	if err := syscall.Statfs(dir, &fs); err == nil && fs.Type == tmpfsMagic {
		_, _ = fmt.Fprintf(out, "note: %s is in memory, where nothing is synced: give -dir\n", filepath.Dir(dir))
	}
	_, err = fmt.Fprintf(out, "%s of %v each\n\n", count(opt.rounds, "round"), opt.duration)
	return err
}

// syncTime returns how long it takes to write 4 KiB and sync them.
func syncTime(dir string) (time.Duration, error) {
	f, err := os.CreateTemp(dir, "sync")
	if err != nil {
		return 0, err
	}
	defer os.Remove(f.Name())
	defer f.Close()
	block := make([]byte, 4096)
	var took []time.Duration
	for range syncCount {
		begin := time.Now()
		if _, err := f.Write(block); err != nil {
			return 0, err
		}
		if err := f.Sync(); err != nil {
			return 0, err
		}
		took = append(took, time.Since(begin))
	}
	return median(took), nil
}

// figure is a property of samples that is printed.
type figure struct {
	name string
	of   func(load.Sample) float64
	// digits is how many are printed after the point.
	digits int
	// isDetail: it belongs to the second table.
	isDetail bool
}

func (f figure) text(value float64) string { return strconv.FormatFloat(value, 'f', f.digits, 64) }

// summary returns the median, with the smallest and the largest value.
func (f figure) summary(values []float64) string {
	switch len(values) {
	case 0:
		return "-"
	case 1:
		return f.text(values[0])
	}
	return f.text(median(values)) + " (" + f.text(slices.Min(values)) + "-" + f.text(slices.Max(values)) + ")"
}

var (
	holderFigures = []figure{
		{name: "ms until the next one has the lock", digits: 1, of: func(s load.Sample) float64 { return milliseconds(s.Pause) }},
		{name: "ms until the process is gone", digits: 1, isDetail: true, of: func(s load.Sample) float64 { return milliseconds(s.Elapsed) }},
	}
	outageFigures = []figure{
		{name: "outage ms, first client", of: func(s load.Sample) float64 { return milliseconds(s.Elapsed) }},
		{name: "outage ms, slowest client", of: func(s load.Sample) float64 { return milliseconds(s.Pause) }},
	}
)

func steadyFigures(w load.Workload) []figure {
	perOp := func(d time.Duration, ops int) float64 { return milliseconds(d) / float64(max(ops, 1)) }
	return []figure{
		{name: string(w) + " per second", of: func(s load.Sample) float64 { return float64(s.Ops) / s.Elapsed.Seconds() }},
		{name: string(w) + ", p50 ms", digits: 2, of: func(s load.Sample) float64 { return milliseconds(s.P50) }},
		{name: string(w) + ", p99 ms", digits: 2, of: func(s load.Sample) float64 { return milliseconds(s.P99) }},
		{name: string(w) + ", server CPU ms each", digits: 3, isDetail: true, of: func(s load.Sample) float64 { return perOp(s.CPU, s.Ops) }},
		{name: string(w) + ", client CPU ms each", digits: 3, isDetail: true, of: func(s load.Sample) float64 { return perOp(s.Clients, s.Ops) }},
	}
}

// name returns the first column of a figure's row.
func (r *result) name(figure int) string { return r.figures[figure].name + ", " + r.title }

// print prints two tables in Markdown. The second has the details.
func (l resultList) print(out io.Writer, clusters []*cluster) {
	var main, details [][]string
	for _, r := range l {
		for i, f := range r.figures {
			row := append([]string{r.name(i)}, r.cells(f)...)
			if f.isDetail {
				details = append(details, row)
			} else {
				main = append(main, row)
			}
		}
	}
	head := []string{"measure"}
	for i, c := range clusters {
		head = append(head, c.name)
		if i > 0 {
			head = append(head, "ratio")
		}
	}
	for _, rows := range [][][]string{main, details} {
		if len(rows) > 0 {
			printTable(out, append([][]string{head}, rows...))
		}
	}
}

// cells returns a figure of all clusters: the median with the smallest and the largest value, and the ratio of the first
// cluster to each of the others.
func (r *result) cells(f figure) (out []string) {
	for i, samples := range r.samples {
		if len(samples) == 0 {
			if out = append(out, "-"); i > 0 {
				out = append(out, "-")
			}
			continue
		}
		var values, ratios []float64
		for round, s := range samples {
			values = append(values, f.of(s))
			ratios = append(ratios, f.of(r.samples[0][round])/f.of(s))
		}
		out = append(out, f.summary(values))
		if i > 0 {
			out = append(out, ratioText(median(ratios)))
		}
	}
	return out
}

func ratioText(r float64) string {
	switch {
	case math.IsNaN(r) || math.IsInf(r, 0) || r == 0:
		return "-" // one of them is 0
	case r < 0.1:
		return strconv.FormatFloat(r, 'g', 1, 64)
	case r < 10:
		return strconv.FormatFloat(r, 'f', 2, 64)
	}
	return strconv.FormatFloat(r, 'f', 0, 64)
}

// printTable prints rows in Markdown, with columns that are aligned.
func printTable(out io.Writer, rows [][]string) {
	widths := make([]int, len(rows[0]))
	for _, row := range rows {
		for i, cell := range row {
			widths[i] = max(widths[i], len(cell))
		}
	}
	line := make([]string, len(widths))
	for i, w := range widths {
		line[i] = strings.Repeat("-", w)
	}
	for _, row := range slices.Insert(slices.Clone(rows), 1, line) {
		for i, cell := range row {
			_, _ = fmt.Fprintf(out, "| %-*s ", widths[i], cell)
		}
		_, _ = fmt.Fprintln(out, "|")
	}
	_, _ = fmt.Fprintln(out)
}

// median returns the median. If there are two values in the middle, it returns the lower one.
func median[T cmp.Ordered](values []T) T {
	sorted := slices.Sorted(slices.Values(values))
	return sorted[(len(sorted)-1)/2]
}

func milliseconds(d time.Duration) float64 { return d.Seconds() * 1e3 }
