//go:build stepwise

package promise

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math"
	"math/rand/v2"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"
)

var (
	depth   = flag.Int("depth", 2, "try all schedules with up to this many choices")
	limit   = flag.Duration("limit", time.Hour, "stop trying all schedules after this time")
	only    = flag.String("scenario", "", "try only the scenarios whose name has this text")
	walkFor = flag.Duration("walk", time.Second, "try random schedules for this long")
	count   = flag.Uint64("schedules", math.MaxUint64, "try random schedules from at most this many seeds")
	first   = flag.Uint64("seed", 0, "the first random schedule (default: a fresh one)")
	kinds   []string
)

// allKinds returns the names of the events and pipes.
func allKinds() (names []string) {
	for _, e := range events {
		names = append(names, e.name)
	}
	for _, p := range pipes {
		names = append(names, p.name)
	}
	return names
}

func init() {
	flag.Func("choice", "let random schedules choose only this event, or delay only this pipe (repeatable; time always passes)", func(name string) error {
		if !slices.Contains(allKinds(), name) {
			return fmt.Errorf("use one of %q", allKinds())
		}
		kinds = append(kinds, name)
		return nil
	})
	// Worlds are small and live for a millisecond.
	debug.SetGCPercent(-1)
	debug.SetMemoryLimit(1 << 30)
}

func wantedScenarios(t *testing.T) []*scenario {
	wanted := slices.DeleteFunc(slices.Clone(scenarios), func(s *scenario) bool { return !strings.Contains(s.name, *only) })
	if len(wanted) == 0 {
		t.Fatalf("no scenario has %q in its name", *only)
	}
	return wanted
}

func TestAllSchedules(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), *limit)
	defer cancel()
	for choices := 1; choices <= *depth; choices++ {
		begun := time.Now()
		var schedules, states atomic.Int64
		group, ctx := errgroup.WithContext(ctx)
		group.SetLimit(runtime.GOMAXPROCS(0))
		for _, sc := range wantedScenarios(t) {
			group.Go(func() error {
				s := &search{scenario: sc, seen: map[uint64]int8{}}
				err := s.explore(ctx, nil, nil, choices)
				schedules.Add(int64(s.schedules))
				states.Add(int64(len(s.seen)))
				if err == nil && choices > 3 {
					t.Logf("%d choices, %s: complete, %d states", choices, sc.name, len(s.seen))
				}
				return err
			})
		}
		err := group.Wait()
		figures := fmt.Sprintf("%d schedules, %d states, %v", schedules.Load(), states.Load(), time.Since(begun).Round(time.Millisecond))
		switch {
		case errors.Is(err, context.DeadlineExceeded):
			t.Logf("%d choices: NOT complete after %s", choices, figures)
			return
		case err != nil:
			t.Fatalf("after %s: %v", figures, err)
		}
		t.Logf("%d choices: complete, %s", choices, figures)
	}
}

func TestRandomSchedules(t *testing.T) {
	from, begun, wanted := *first, time.Now(), wantedScenarios(t)
	if from == 0 {
		from = rand.Uint64N(1 << 40)
	}
	var drawn, played atomic.Uint64
	group, ctx := errgroup.WithContext(t.Context())
	for range runtime.GOMAXPROCS(0) {
		group.Go(func() error {
			for ctx.Err() == nil && time.Since(begun) < *walkFor {
				seed := from + drawn.Add(1) - 1
				if seed-from >= *count {
					break
				}
				if s, _ := scenarioOf(seed); !slices.Contains(wanted, s) {
					continue
				}
				played.Add(1)
				if _, err := walk(seed, kinds); err != nil {
					return fmt.Errorf("seed %d, after %d schedules: %w", seed, played.Load(), err)
				}
			}
			return nil
		})
	}
	if err := group.Wait(); err != nil {
		t.Fatal(err)
	}
	t.Logf("%d schedules from seed %d", played.Load(), from)
}

// An event that is never possible, or a pipe that never has work, would make the search look wider than it is.
func TestEveryMoveIsMade(t *testing.T) {
	made := map[string]bool{}
	for seed := range uint64(3000) {
		w, _ := walk(seed, nil)
		for _, h := range w.trace {
			if h.verb == happens {
				made[h.event.name] = true
			} else if h.verb == stepping {
				made[pipes[h.pipe].name] = true
			}
		}
	}
	for _, name := range allKinds() {
		if !made[name] {
			t.Errorf("no schedule has %q", name)
		}
	}
}
