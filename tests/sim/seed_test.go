package sim

import (
	"fmt"
	"math/rand/v2"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlock/raftlock/tests/helpers/needs"
)

// TestSeed runs one schedule, with the seed RAFTLOCK_SEED. "make sim" runs it in its own
// process for each seed. If RAFTLOCK_EVENTS names a file, every event is written to it at
// once, so that none is lost if the process panics.
func TestSeed(t *testing.T) {
	needs.Also(t, "race")
	seed := setting(t, "RAFTLOCK_SEED", rand.Uint64N(1<<40))
	var events *os.File
	if path := os.Getenv("RAFTLOCK_EVENTS"); path != "" {
		f, err := os.Create(path)
		if err != nil {
			t.Fatal(err)
		}
		defer f.Close()
		events = f
	}
	synctest.Test(t, func(t *testing.T) {
		w := New(t, seed)
		if events != nil {
			w.trail = func(at time.Duration, what string, words []string) {
				fmt.Fprintf(events, "%14v %s %s\n", at, what, strings.TrimSuffix(strings.Join(words, " "), "\n"))
			}
		}
		c := NewCluster(w, ConfigOf(w))
		defer c.Close()
		s := RunSchedule(c)
		t.Log(s.Mode, w.Now(), s.Faults, c.Checks.Counts())
	})
}
