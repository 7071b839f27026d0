package cli

import (
	"os"
	"strconv"
	"strings"
	"testing"
)

func TestRelativePathsAreNoNames(t *testing.T) {
	t.Parallel()
	_, socket := startAgent(t)
	for name, want := range map[string]int{"./sync.sh": 64, "../bin/sync.sh": 64, ".": 64, "..": 64, ".cron.lock": 0, "..a/./b": 0, "/srv/sync.sh": 0} {
		for _, args := range [][]string{
			{"run", "--shared", name, "--", "true"}, {"acquire", "--shared", name}, {"hold", "--shared", "--pid", strconv.Itoa(os.Getpid()), name},
		} {
			if want == 0 && args[0] == "hold" {
				continue // its background holder would outlive the test
			}
			p := start(t, socket, args...)
			if p.exits(want); want != 0 {
				p.says("must not be a relative path")
			}
		}
	}
}

func TestAcquireRefusesATTLOfZero(t *testing.T) {
	a, socket := startAgent(t)
	code, _, errs := typed("acquire", "a", "--ttl", "0", "--socket", socket)
	if code != 64 || !strings.Contains(errs, "--ttl must be between 200ms and 24h") || len(a.Events()) > 0 {
		t.Errorf("got the status %d, %q and the events %q, want a usage error", code, errs, a.Events())
	}
}
