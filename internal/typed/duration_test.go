package typed

import (
	"strings"
	"testing"
	"time"
)

func TestDuration(t *testing.T) {
	for text, want := range map[string]time.Duration{
		"5s": 5 * time.Second, "1m30s": 90 * time.Second, "0.5s": 500 * time.Millisecond, ".5s": 500 * time.Millisecond, "0": 0, "-5s": -5 * time.Second,
		"10 s": 10 * time.Second, " 10s\r\n": 10 * time.Second, "10sec": 10 * time.Second, "10S": 10 * time.Second, "10 Seconds": 10 * time.Second,
		"1 min": time.Minute, "5 minutes": 5 * time.Minute, "1h 30min": 90 * time.Minute, "500 ms": 500 * time.Millisecond, "500MS": 500 * time.Millisecond,
		"10\u00a0s": 10 * time.Second, "2d": 48 * time.Hour, "1.5 hours": 90 * time.Minute, "100µs": 100 * time.Microsecond, "1 day 1s": 24*time.Hour + time.Second,
	} {
		if got, err := Duration(text); err != nil || got != want {
			t.Errorf("%q: %v, %v; want %v", text, got, err, want)
		}
	}
}

// If a text could mean two things, it is refused, and the error says what to write
// instead.
func TestDurationGuessesNothing(t *testing.T) {
	for text, want := range map[string]string{
		"10":                             "write 10s for seconds, or 10ms for milliseconds",
		"500":                            "write 500s for seconds, or 500ms",
		"0.5":                            "write 0.5s for seconds",
		"1m30":                           "not a length of time",
		"1 30s":                          "not a length of time",
		"0,5s":                           "not a length of time",
		"1,500s":                         "not a length of time",
		"5M":                             "not a length of time", // minutes, or months
		"5x":                             "such as 500ms, 5s or 1m30s",
		"":                               "not a length of time",
		"soon":                           "not a length of time",
		"PT5S":                           "not a length of time",
		"5s!":                            "not a length of time",
		"9999999999999999 days":          "not a length of time",
		strings.Repeat("9", 400) + "sec": "not a length of time",
	} {
		if d, err := Duration(text); err == nil || !strings.Contains(err.Error(), want) || len(err.Error()) > 200 {
			t.Errorf("%q: %v, %v; want %q", text, d, err, want)
		}
	}
}

func TestDurationFlagWithOff(t *testing.T) {
	var got time.Duration
	flag := DurationFlag{To: &got, Off: true}
	for text, want := range map[string]time.Duration{"off": Never, "10m0s": 10 * time.Minute, "0": 0} {
		if err := flag.Set(text); err != nil || got != want || flag.String() != text {
			t.Errorf("%q is read as %d, and written %q: %v", text, got, flag, err)
		}
	}
	for _, text := range []string{"", "-1ns", "never", "10"} {
		if flag.Set(text) == nil {
			t.Errorf("%q is accepted", text)
		}
	}
}
