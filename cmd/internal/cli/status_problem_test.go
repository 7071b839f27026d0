package cli

import (
	"strings"
	"testing"

	raftlock "github.com/raftlock/raftlock/sdk/go"
)

// While its servers are away, only a warning says that a tenant's sidecar would not start again.
func TestATenantSeesWarnings(t *testing.T) {
	var out strings.Builder
	err := reportTenant(&out, raftlock.Status{Warnings: []string{"a restart would fail"}}, summary{})
	if err != nil || !strings.Contains(out.String(), "\nwarning:  a restart would fail\n") {
		t.Errorf("got %q, %v", out.String(), err)
	}
}
