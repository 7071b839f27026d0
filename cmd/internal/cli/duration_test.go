package cli

import (
	"testing"
	"time"

	"github.com/spf13/pflag"
)

func parseDuration(text string) (d time.Duration, err error) {
	flags := pflag.NewFlagSet("", pflag.ContinueOnError)
	durationVar(flags, &d, "wait", "", 0, "")
	err = flags.Set("wait", text)
	return d, err
}

func TestDurationsWithoutAUnit(t *testing.T) {
	for text, want := range map[string]time.Duration{
		"5": 5 * time.Second, "0.5": 500 * time.Millisecond, "-5": -5 * time.Second, "0": 0, "1m30": 90 * time.Second,
		"30s": 30 * time.Second, "1h30m": 90 * time.Minute, "5 min": 5 * time.Minute,
	} {
		if got, err := parseDuration(text); err != nil || got != want {
			t.Errorf("%q: %v, %v; want %v", text, got, err, want)
		}
	}
	for _, text := range []string{"", "1h30", "1s500", "5x", "soon"} {
		if got, err := parseDuration(text); err == nil {
			t.Errorf("%q is taken as %v", text, got)
		}
	}
}
