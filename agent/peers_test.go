package agent

import (
	"strings"
	"testing"
	"time"

	"github.com/raftlock/raftlock/agent/cluster/membership"
	"github.com/raftlock/raftlock/internal/finding/report"
)

// The status of a new agent that sees nobody points at --join, if that is set and the usual time is over.
func TestNewAgentThatSeesNobody(t *testing.T) {
	var now time.Duration
	a := lonely(t, &slowStore{files: map[string][]byte{}}, func() time.Duration { return now })
	now = membership.UsualTime
	for _, a.cfg.Joins = range []bool{false, true} {
		if got := report.Doing(a.Problems()); strings.Contains(got, "check that --join names") != a.cfg.Joins {
			t.Errorf("with --join: %t; it says %q", a.cfg.Joins, got)
		}
	}
}
