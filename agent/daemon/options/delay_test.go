package options

import (
	"testing"
	"time"
)

func TestDelayIsALengthOfTimeOrOff(t *testing.T) {
	for text, want := range map[string]Delay{"off": Never, "10m0s": Delay(10 * time.Minute), "0s": 0} {
		var d Delay
		if err := d.Set(text); err != nil || d != want || d.String() != text {
			t.Errorf("%q is read as %d, and written %q: %v", text, d, d, err)
		}
	}
	for _, text := range []string{"", "-1s", "never", "10"} {
		var d Delay
		if d.Set(text) == nil {
			t.Errorf("%q is accepted", text)
		}
	}
}
