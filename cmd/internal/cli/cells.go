package cli

import (
	"bufio"
	"bytes"
	"io"
	"strings"
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/width"
)

// longTable aligns lines of cells that tabs separate. All lines belong to one table, and those without tabs are
// printed as they are. It keeps only the text in memory; a tabwriter needs several times as much.
type longTable struct {
	bytes.Buffer
	out io.Writer
	// omitLast leaves out the last column.
	omitLast bool
}

func newLongTable(w io.Writer) *longTable { return &longTable{out: w} }

// Flush writes the table.
func (t *longTable) Flush() error {
	const gap = 2
	tab := []byte("\t")
	var widths []int
	for line := range bytes.Lines(t.Bytes()) {
		cell, rest, more := bytes.Cut(line, tab)
		for column := 0; more; column++ {
			if column == len(widths) {
				widths = append(widths, 0)
			}
			widths[column] = max(widths[column], utf8.RuneCount(cell))
			cell, rest, more = bytes.Cut(rest, tab)
		}
	}
	out := bufio.NewWriterSize(t.out, 64<<10) // it keeps its first error, and Flush returns it
	for line := range bytes.Lines(t.Bytes()) {
		line = bytes.TrimSuffix(line, []byte("\n"))
		if last := bytes.LastIndex(line, tab); t.omitLast && last >= 0 {
			line = line[:last]
		}
		cell, rest, more := bytes.Cut(line, tab)
		for column := 0; more; column++ {
			_, _ = out.Write(cell)
			for range widths[column] + gap - utf8.RuneCount(cell) {
				_ = out.WriteByte(' ')
			}
			cell, rest, more = bytes.Cut(rest, tab)
		}
		_, _ = out.Write(cell)
		_ = out.WriteByte('\n')
	}
	return out.Flush()
}

// cells returns the width of text in terminal columns: a wide character such as 漢 takes two, and a
// combining accent none.
func cells(text string) int {
	n := 0
	for _, r := range text {
		n += cellsOf(r)
	}
	return n
}

func cellsOf(r rune) int {
	if unicode.In(r, unicode.Mn, unicode.Me) {
		return 0
	}
	if kind := width.LookupRune(r).Kind(); kind == width.EastAsianWide || kind == width.EastAsianFullwidth {
		return 2
	}
	return 1
}

// pad appends spaces until text is the given number of columns wide.
func pad(text string, columns int) string {
	return text + strings.Repeat(" ", max(0, columns-cells(text)))
}

// cut truncates text to the given width, and marks the cut with "..". A width of 0 means no limit.
func cut(text string, columns int) string {
	if columns == 0 || cells(text) <= columns {
		return text
	}
	rest := max(0, columns-2)
	for i, r := range text {
		if rest -= cellsOf(r); rest < 0 {
			return text[:i] + ".."[:min(2, columns)]
		}
	}
	return text
}
