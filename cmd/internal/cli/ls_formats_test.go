package cli

import (
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"strings"
	"testing"
	"text/tabwriter"

	raftlock "github.com/raftlock/raftlock/sdk/go"
)

func randomText(r *rand.Rand) string {
	letters := []rune(`ab <"é漢`)
	text := make([]rune, r.IntN(6))
	for i := range text {
		text[i] = letters[r.IntN(len(letters))]
	}
	return string(text)
}

func TestLongTablePrintsLikeTabwriter(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	for range 500 {
		var got, want strings.Builder
		table, reference := newLongTable(&got), tabwriter.NewWriter(&want, 0, 0, 2, ' ', 0)
		table.omitLast = r.IntN(2) == 0
		row := make([]string, 2+r.IntN(4))
		for range r.IntN(5) {
			for i := range row {
				row[i] = randomText(r)
			}
			shown := row
			if table.omitLast {
				shown = row[:len(row)-1]
			}
			fmt.Fprintln(table, strings.Join(row, "\t"))
			fmt.Fprintln(reference, strings.Join(shown, "\t"))
		}
		fmt.Fprint(io.MultiWriter(table, reference), "\na summary below the table\n")
		if err := errors.Join(table.Flush(), reference.Flush()); err != nil || got.String() != want.String() {
			t.Fatalf("got %q, want %q, error %v", &got, &want, err)
		}
	}
}

func TestJSONLocksPrintsLikePrintJSON(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	for range 100 {
		var got, want strings.Builder
		format, locks := &jsonLocks{out: &got}, make([]raftlock.LockInfo, r.IntN(4))
		for i := range locks {
			locks[i] = raftlock.LockInfo{Name: randomText(r), HeldBy: make([]raftlock.Holder, r.IntN(3))}
			if r.IntN(2) == 0 {
				locks[i].Metadata = map[string]string{randomText(r): randomText(r)}
			}
			if err := format.add(locks[i]); err != nil {
				t.Fatal(err)
			}
		}
		if err := errors.Join(format.flush(), printJSON(&want, locks)); err != nil || got.String() != want.String() {
			t.Fatalf("got %s, want %s, error %v", &got, &want, err)
		}
	}
}
