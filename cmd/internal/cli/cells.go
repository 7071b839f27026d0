package cli

import (
	"bufio"
	"cmp"
	"io"
	"strings"
	"text/tabwriter"
	"unicode"

	"golang.org/x/text/width"
)

// longTable is a table with any number of rows. A tabwriter alone makes several writes for each cell.
type longTable struct {
	*tabwriter.Writer
	out *bufio.Writer
}

func newLongTable(w io.Writer) longTable {
	out := bufio.NewWriter(w)
	return longTable{tabwriter.NewWriter(out, 0, 0, 2, ' ', 0), out}
}

// Flush writes the table.
func (t longTable) Flush() error { return cmp.Or(t.Writer.Flush(), t.out.Flush()) }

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
