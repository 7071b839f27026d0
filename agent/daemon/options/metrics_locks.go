package options

import (
	"regexp"
	"strings"

	"github.com/raftlock/raftlock/fsm"
	"github.com/raftlock/raftlock/fsm/command"
	"github.com/raftlock/raftlock/internal/telemetry"
)

// metricsLocksMax limits the patterns, because every grant is compared with each.
const metricsLocksMax = 32

var metricsLabel = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9_.-]{0,62}$`)

// MetricsPatterns returns MetricsLocks in the form that telemetry.Setup needs. o must be valid.
func (o Options) MetricsPatterns() (patterns []telemetry.Pattern) {
	for _, item := range o.MetricsLocks {
		label, pattern, _ := strings.Cut(item, "=")
		literal := fsm.FixedStart(pattern) // rules out most locks quickly
		patterns = append(patterns, telemetry.Pattern{Label: label, Matches: func(lock string) bool {
			return strings.HasPrefix(lock, literal) && fsm.Matches(pattern, lock)
		}})
	}
	return patterns
}

func (o Options) validateMetricsLocks(bad complain) {
	bad(len(o.MetricsLocks) > metricsLocksMax, "--metrics-locks", "has %d patterns, but at most %d are allowed: join similar locks with *", len(o.MetricsLocks), metricsLocksMax)
	given := map[string]bool{}
	for _, item := range o.MetricsLocks {
		label, pattern, paired := strings.Cut(item, "=")
		if !paired {
			bad(true, "--metrics-locks", "%.80q: give a label and a pattern, as in billing=billing/*", item)
			continue
		}
		bad(!metricsLabel.MatchString(label), "--metrics-locks", "%.80q: a label has 1 to 63 of the characters a-z, A-Z, 0-9, '_', '.' and '-', and begins with a letter or digit", item)
		bad(given[label], "--metrics-locks", "%.80q: this label is given twice; each pattern needs its own", item)
		given[label] = true
		complaint := command.ValidNameAs("pattern", pattern)
		bad(complaint != "", "--metrics-locks", "%.80q: %s", item, complaint)
	}
}
