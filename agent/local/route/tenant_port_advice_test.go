package route

import (
	"io"
	"strings"
	"testing"

	"github.com/raftlock/raftlock/internal/finding"
)

func TestOnlyPortsForAgentsAreBlamed(t *testing.T) {
	for address, want := range map[string]bool{"a:7946": true, "[::1]:7950": true, "a:7953": false, "a:443": false, "a:17950": false} {
		if got := finding.Sentence(unreachable(address, io.EOF)); strings.Contains(got, "port for tenants") != want {
			t.Errorf("%s: got %q", address, got)
		}
	}
}
