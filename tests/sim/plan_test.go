package sim

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// TestOmit leaves out some faults of a plan. All others must stay as they are, at the same
// times.
func TestOmit(t *testing.T) {
	harmless := fault{name: "nothing", hit: func(x *strike) { x.on = append(x.on, x.upTo(time.Hour).String()) }}
	run := func(omit string) (plan []*strike, text string) {
		t.Setenv("RAFTLOCK_OMIT", omit)
		synctest.Test(t, func(t *testing.T) {
			w := New(t, 7)
			s := &Schedule{c: &Cluster{W: w, Checks: w.checks}, Faults: map[string]int{}}
			plan = s.plan()
			for _, x := range plan {
				x.of = &harmless
			}
			s.strike(plan)
			text = table(plan)
		})
		return plan, text
	}
	all, _ := run("")
	some, text := run("2, 4")
	for i, x := range some {
		left := i == 1 || i == 3
		if left != (x.struck == 0) || x.at != all[i].at || !left && x.on[0] != all[i].on[0] {
			t.Errorf("strike %d: at %v, struck at %v, %v; with all: at %v, %v", x.n, x.at, x.struck, x.on, all[i].at, all[i].on)
		}
	}
	if n := strings.Count(text, "(left out)"); n != 2 {
		t.Errorf("%d are left out:\n%s", n, text)
	}
}
