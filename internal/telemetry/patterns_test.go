package telemetry

import (
	"strings"
	"testing"
)

func prefixed(prefix string) Pattern {
	return Pattern{Label: prefix, Matches: func(lock string) bool { return strings.HasPrefix(lock, prefix) }}
}

// A lock counts for every pattern that matches it, and a pattern without locks shows 0.
func TestPatterns(t *testing.T) {
	clean(t, nil)
	tel := setUp(t, Config{Patterns: []Pattern{prefixed("job"), prefixed("job/a"), prefixed("idle")}})
	something(t, tel.Instruments())
	for _, lock := range []string{"job/a", "job/b", "other"} {
		tel.Instruments().Took(lock)
	}
	text := scrape(t, tel, "")
	for _, want := range []string{
		`grants_total{pattern="job"} 2`, `grants_total{pattern="job/a"} 1`, `grants_total{pattern="idle"} 0`,
		`oldest_hold_seconds{pattern="job"} 3`, `oldest_hold_seconds{pattern="job/a"} 1`, `oldest_hold_seconds{pattern="idle"} 0`,
	} {
		if !strings.Contains(text, "\nraftlock_pattern_"+want+"\n") {
			t.Errorf("the scrape lacks %s", want)
		}
	}
}
