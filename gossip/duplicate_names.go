package gossip

import (
	"log/slog"
	"maps"
	"slices"
	"time"

	"github.com/raftlock/raftlock/telemetry/key"
)

const (
	// duplicateWarningInterval is the interval between warnings about the same name.
	duplicateWarningInterval = time.Minute
	// duplicateWarningsMax limits the warnings of one check, and so the number of log
	// lines in a minute.
	duplicateWarningsMax = 8
)

// duplicateNames warns if several living agents have the same name.
//
// It delays the warning, because after a restart the old and the new incarnation both look alive
// until the failure is detected. The delay is short if they differ in both server id and address,
// which a restart does not normally cause.
type duplicateNames struct {
	after time.Duration
	// Per name: when a duplicate was first seen (since), when a restart was ruled out
	// (surelySince), and when the last warning was logged (warned).
	since, surelySince, warned map[string]time.Time
}

func newDuplicateNames(after time.Duration) *duplicateNames {
	return &duplicateNames{after: after, since: make(map[string]time.Time), surelySince: make(map[string]time.Time), warned: make(map[string]time.Time)}
}

func (t *duplicateNames) check(now time.Time, duplicates map[string][]sighting, log *slog.Logger) {
	gone := func(name string, _ time.Time) bool { return len(duplicates[name]) == 0 }
	maps.DeleteFunc(t.since, gone)
	maps.DeleteFunc(t.warned, gone)
	maps.DeleteFunc(t.surelySince, func(name string, _ time.Time) bool { return len(findDifferentAgents(duplicates[name])) == 0 })
	warnings := 0
	for _, name := range slices.Sorted(maps.Keys(duplicates)) {
		if _, ok := t.since[name]; !ok {
			t.since[name] = now
		}
		if _, ok := t.surelySince[name]; !ok && len(findDifferentAgents(duplicates[name])) > 0 {
			t.surelySince[name] = now
		}
		last, ok := t.warned[name]
		if !t.due(name, now) || ok && now.Sub(last) < duplicateWarningInterval || warnings == duplicateWarningsMax {
			continue
		}
		t.warned[name] = now
		warnings++
		warnDuplicate(name, duplicates[name], log)
	}
}

// due reports whether duplicateNames has waited long enough to warn about a name.
func (t *duplicateNames) due(name string, now time.Time) bool {
	two, ok := t.surelySince[name]
	return now.Sub(t.since[name]) >= t.after || ok && now.Sub(two) >= surelyDuplicateAfter
}

// findDifferentAgents returns two nodes that cannot be incarnations of the same agent, or nil.
func findDifferentAgents(starts []sighting) []sighting {
	for i, one := range starts {
		for _, other := range starts[i+1:] {
			if !one.mayBeSameAgent(other) {
				return []sighting{one, other}
			}
		}
	}
	return nil
}

func warnDuplicate(name string, starts []sighting, log *slog.Logger) {
	message := "two agents have one name: start one of them with another --name"
	two := findDifferentAgents(starts)
	if len(two) == 0 {
		two = starts[:2]
	}
	one, other := two[0], two[1]
	if one.metadata.serverID == other.metadata.serverID && one.metadata.serverID != "" {
		message = "two agents have one name and one server id: one data directory was copied or is used twice; stop one agent"
	}
	log.Warn(message, slog.String(key.Agent, name), slog.Int("living", len(starts)),
		slog.String("one", describe(one)), slog.String("one_server_id", one.metadata.serverID),
		slog.String("other", describe(other)), slog.String("other_server_id", other.metadata.serverID))
}

func describe(s sighting) string {
	return s.metadata.address + " (gossip " + addressText(s.gossip) + ")"
}
