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
		t.Setenv("OTEL_RESOURCE_ATTRIBUTES", "")
		if cfg, err := defaults().apply(c.options); err != nil || cfg.program != c.want {
			t.Errorf("with the variable %q and %d options, the name is %q, want %q: %v", c.variable, len(c.options), cfg.program, c.want, err)
		}
	}
}

func TestProgramNameFromResourceAttributes(t *testing.T) {
	own := filepath.Base(os.Args[0])
	for _, c := range []struct{ variable, attributes, want string }{
		{"", "team=shop,service.name=checkout", "checkout"},
		{"billing", "service.name=checkout", "billing"},
		{"", "service.name=old, service.name = caf%C3%A9%2C%20a+b=c ,service.name", "café, a+b=c"},
		{"", "service.name=100%", "100%"},
		{"", "service.name=", own},
		{"", "my.service.name=a,service.namespace=b,c=service.name=d", own},
	} {
		t.Setenv("OTEL_SERVICE_NAME", c.variable)
		t.Setenv("OTEL_RESOURCE_ATTRIBUTES", c.attributes)
		if got := defaultProgramName(); got != c.want {
			t.Errorf("with %q and %q, the name is %q, want %q", c.variable, c.attributes, got, c.want)
		}
	}
}
