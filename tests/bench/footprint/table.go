package main

import (
	"fmt"
	"io"
	"slices"
	"text/tabwriter"
)

// table has one value for each round, by row and system.
type table struct {
	rows   []string
	values map[[2]string][]float64
}

func (t *table) add(row, system string, value float64) {
	if !slices.Contains(t.rows, row) {
		t.rows = append(t.rows, row)
	}
	cell := [2]string{row, system}
	t.values[cell] = append(t.values[cell], value)
}

// print writes the median of each cell, with the lowest and the highest value.
func (t *table) print(to io.Writer, systems []system) error {
	w := tabwriter.NewWriter(to, 0, 0, 3, ' ', 0)
	line := ""
	for _, s := range systems {
		line += "\t" + s.name
	}
	_, _ = fmt.Fprintln(w, line) // Flush reports errors
	for _, row := range t.rows {
		line = row
		for _, s := range systems {
			line += "\t"
			if v := t.values[[2]string{row, s.name}]; len(v) > 0 {
				line += fmt.Sprintf("%.4g (%.4g to %.4g)", median(v), slices.Min(v), slices.Max(v))
			}
		}
		_, _ = fmt.Fprintln(w, line)
	}
	return w.Flush()
}

func median(values []float64) float64 {
	v := slices.Sorted(slices.Values(values))
	return (v[(len(v)-1)/2] + v[len(v)/2]) / 2
}
