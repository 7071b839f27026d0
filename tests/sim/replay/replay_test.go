package main

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
)

// In another Go release, the texts that the patches replace may be different.
func TestOverlayFitsThisGo(t *testing.T) {
	goroot, err := findGo(t.Context(), t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	if _, err := writeOverlay(t.Context(), goroot, t.TempDir()); err != nil {
		t.Fatal(err)
	}
}

// TestReplay checks what tests/sim/README.md promises. The same seed gives the same run,
// event by event, also in another process, in another directory and on a busy machine.
// Another seed gives another run. If a seed fails, the command that is printed fails in
// the same way.
func TestReplay(t *testing.T) {
	if testing.Short() {
		return // this takes long, because it compiles everything that the simulator needs
	}
	const seed, rule = 7, "fsm-end-promote"
	p, err := build(t.Context(), t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	var runs [3]string
	var all sync.WaitGroup
	for i := range runs {
		all.Go(func() {
			elsewhere := program{path: p.path, dir: filepath.Join(t.TempDir(), strings.Repeat("far/", 20*i))}
			o := elsewhere.run(t.Context(), seed+uint64(i/2))
			if o.failed {
				t.Errorf("seed %d fails: %s", seed+i/2, o.output)
			}
			runs[i] = read(t, o.events)
		})
	}
	all.Wait()
	if at := difference(runs[0], runs[1]); at != "" {
		t.Errorf("two runs of one seed differ: %s", at)
	}
	if difference(runs[0], runs[2]) == "" {
		t.Error("two seeds are one run")
	}

	t.Setenv("RAFTLOCK_MUTANT", rule)
	var told bytes.Buffer
	if explore(t.Context(), &told, p, plan{first: seed, count: 1}) {
		t.Fatalf("nothing fails without the rule %q", rule)
	}
	if command := fmt.Sprintf("make replay SEED=%d\n", seed); !strings.Contains(told.String(), command) {
		t.Errorf("no %q in what is told:\n%s", command, told.String())
	}
	first := read(t, filepath.Join(p.dir, strconv.Itoa(seed), "events"))
	ok, err := again(t.Context(), &told, p, seed, false)
	if ok || err != nil {
		t.Errorf("the replay passes, or %v", err)
	}
	if at := difference(first, read(t, filepath.Join(p.dir, strconv.Itoa(seed), "events"))); at != "" {
		t.Errorf("the replay differs: %s", at)
	}
}

func read(t *testing.T, path string) string {
	t.Helper()
	b, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

// difference returns the first event at which two runs differ, or "" if they are equal.
func difference(a, b string) string {
	x, y := strings.Split(a, "\n"), strings.Split(b, "\n")
	for i := range min(len(x), len(y)) {
		if x[i] != y[i] {
			return fmt.Sprintf("event %d is %q, and %q", i+1, x[i], y[i])
		}
	}
	if len(x) != len(y) {
		return fmt.Sprintf("%d and %d events", len(x), len(y))
	}
	return ""
}
