package raftlock

import (
	"os"
	"path/filepath"
	"testing"
)

func TestProgramNameHasThreeSources(t *testing.T) {
	for _, c := range []struct {
		variable string
		options  []Option
		want     string
	}{
		{"", nil, filepath.Base(os.Args[0])},
		{"billing", nil, "billing"},
		{"billing", []Option{WithProgramName("checkout")}, "checkout"},
		{"billing", []Option{WithProgramName("")}, ""},
	} {
		t.Setenv("OTEL_SERVICE_NAME", c.variable)
		if cfg, err := defaults().apply(c.options); err != nil || cfg.program != c.want {
			t.Errorf("with the variable %q and %d options, the name is %q, want %q: %v", c.variable, len(c.options), cfg.program, c.want, err)
		}
	}
}
