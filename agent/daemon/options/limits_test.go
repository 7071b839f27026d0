package options

import (
	"log/slog"
	"strings"
	"testing"
)

func TestBoundIsANumberOrOff(t *testing.T) {
	for text, want := range map[string]Limit{"off": noLimit, "1": 1, "20000": 20000, "0": 0} {
		var b Limit
		if err := b.Set(text); err != nil || b != want || b.String() != text {
			t.Errorf("%q is read as %d, and written %q: %v", text, b, b, err)
		}
	}
	for _, text := range []string{"", "-1", "on", "1.5"} {
		var b Limit
		if b.Set(text) == nil {
			t.Errorf("%q is taken", text)
		}
	}
}

// A limit of 0 would refuse every request. It does not mean "off" or "the default".
func TestLimitsOfNothingAreRefused(t *testing.T) {
	for name, change := range map[string]func(*Options){
		"--limit-rate":       func(o *Options) { o.LimitRate = 0 },
		"--limit-burst":      func(o *Options) { o.LimitBurst = 0 },
		"--limit-concurrent": func(o *Options) { o.LimitConcurrent = 0 },
		"cannot be off":      func(o *Options) { o.LimitBurst = noLimit },
		"--http-writes":      func(o *Options) { o.HTTPWrites = true },
	} {
		o := Dev(t.TempDir())
		o.Log, o.Name = slog.New(slog.DiscardHandler), "a"
		if err := o.Validate(); err != nil {
			t.Fatal(err)
		}
		change(&o)
		if err := o.Validate(); err == nil || !strings.Contains(err.Error(), name) {
			t.Errorf("%s: %v", name, err)
		}
	}
	o := Dev(t.TempDir())
	o.Name, o.LimitRate, o.LimitBurst, o.LimitConcurrent = "a", noLimit, noLimit, noLimit
	if err := o.Validate(); err != nil {
		t.Errorf("all off: %v", err)
	}
}
