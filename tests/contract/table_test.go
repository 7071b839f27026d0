package contract

import (
	"slices"
	"strings"
	"testing"

	"github.com/raftlock/raftlock/tests/released"
)

// A table has the outcomes of one client's waits, by scenario and call. It lists only the cells that do not
// have their scenario's usual outcome, and those in which the previous release differs from today.
type table []cells

// cells gives these calls one outcome in these scenarios.
type cells struct {
	release          string // the previous release's version, or empty for today
	scenarios, calls []string
	outcome          string // "A or B" if a race decides
	why              string
}

// The scenarios in which the lease of a wait ends: in the queue, or after its grant.
var (
	outages   = []string{"agent-down", "agent-stopped", "cut-off", "pause"}
	lateGrant = []string{"grant-in-a-pause"}
)

// retries are the scenarios in which a caller has handled a loss, and calls again.
var retries = []string{"retry-cut-off", "retry-agent-down", "retry-afterwards"}

// jobEnds are the scenarios in which a scheduled job ends during an outage.
var jobEnds = []string{"job-ends-cut-off", "job-ends-agent-down"}

// lateTries are the scenarios in which an outage outlasts the minimum time of a try.
var lateTries = []string{"try-cut-off", "try-agent-down"}

// outcomes returns what a cell allows in a release, or today for "".
func (tb table) outcomes(release, scenario, call, usual string) []string {
	outcome := usual
	for _, c := range tb {
		if !slices.Contains(c.scenarios, scenario) || !slices.Contains(c.calls, call) {
			continue
		}
		if c.release != "" && c.release == release {
			outcome = c.outcome
			break
		}
		if c.release == "" {
			outcome = c.outcome
		}
	}
	return strings.Split(outcome, " or ")
}

// validate fails for an entry without a reason, and for one that names something unknown.
func (tb table) validate(t *testing.T, groups []calls) {
	var known []string
	for _, c := range groups {
		known = slices.Concat(known, c.waiting(), c.tries, c.loops, c.jobs, c.periodic)
	}
	for _, c := range tb {
		if c.why == "" {
			t.Errorf("the table gives no reason for %q in %q", c.calls, c.scenarios)
		}
		if c.release != "" && c.release != released.Previous().Version {
			t.Errorf("the table has results of %s for %q: delete them, because only %s is compared", c.release, c.calls, released.Previous().Version)
		}
		for _, name := range c.scenarios {
			if waitScenarios[name] == nil {
				t.Errorf("the table names %q, which is no scenario", name)
			}
		}
		for _, name := range c.calls {
			if !slices.Contains(known, name) {
				t.Errorf("the table names %q, which is no call of this waiter", name)
			}
		}
	}
}
