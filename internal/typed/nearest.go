package typed

import (
	"slices"
	"strings"
)

// Nearest returns the name most similar to a mistyped word, or "" if none is close.
func Nearest(word string, names []string) string {
	best, least := "", max(2, len(word)/3)+1
	for _, name := range names {
		if d := distance(word, name); d < least {
			best, least = name, d
		}
	}
	if best == "" && len(word) > 2 {
		// Accept the beginning of a name, such as data for data-dir.
		if i := slices.IndexFunc(names, func(name string) bool { return strings.HasPrefix(name, word+"-") }); i >= 0 {
			return names[i]
		}
	}
	return best
}

// distance returns the Levenshtein (edit) distance between two words.
func distance(a, b string) int {
	row := make([]int, len(b)+1)
	for j := range row {
		row[j] = j
	}
	for i := range len(a) {
		diagonal := row[0]
		row[0] = i + 1
		for j := range len(b) {
			change := diagonal
			if a[i] != b[j] {
				change++
			}
			diagonal = row[j+1]
			row[j+1] = min(change, row[j]+1, row[j+1]+1)
		}
	}
	return row[len(b)]
}
