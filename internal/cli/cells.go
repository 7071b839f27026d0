package cli

import (
	"strings"
	"unicode"

	"golang.org/x/text/width"
)

// cells returns how many columns of a terminal a text takes: two for a letter such as 漢, and none
// for an accent that belongs to the letter before.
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

// pad adds spaces until a text takes some columns.
func pad(text string, columns int) string {
	return text + strings.Repeat(" ", max(0, columns-cells(text)))
}

// cut shortens a text to some columns, and ends it with ".." then. If columns is 0, there is no
// limit.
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
