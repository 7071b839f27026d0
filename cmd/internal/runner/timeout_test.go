package runner

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	raftlock "github.com/raftlock/raftlock/sdk/go"
)

// beatsATTL is how many heartbeats an agent sends per TTL. For TTLs above 10 s it sends
// them as often as for 10 s. The agent may go away right before a heartbeat.
const beatsATTL = 9

// left returns how much time is left, at least, until the holder deadline of a lock when an
// agent or a leader goes away.
func left(ttl time.Duration) time.Duration {
	return ttl/100*98 - min(ttl, 10*time.Second)/beatsATTL
}

func patienceOfRun(ttl time.Duration) time.Duration {
	c := Config{TTL: ttl, StopTimeout: DefaultStopTimeout(ttl)}
	return left(ttl) - c.stopReserve()
}

// If an agent is away for 5 s, no job may be lost. And the times that the documentation
// promises must be the real ones.
func TestAgentMayBeAwayForAsLongAsPromised(t *testing.T) {
	page, err := os.ReadFile("../../../docs/ttl.md")
	if err != nil {
		t.Fatal(err)
	}
	defaults := fmt.Sprintf("The default is %d s in the clients and %d s for `raftlock run`.", raftlock.DefaultTTL/time.Second, DefaultTTL/time.Second)
	if !strings.Contains(string(page), defaults) {
		t.Errorf("docs/ttl.md must say: %s", defaults)
	}
	table := "| --- |\n"
	for _, seconds := range []int{5, 10, 20, 30, 60} {
		ttl := time.Duration(seconds) * time.Second
		table += fmt.Sprintf("| %d s | %d s | %d s |\n", seconds, left(ttl)/time.Second, patienceOfRun(ttl)/time.Second)
		if patience := patienceOfRun(ttl); patience < ttl/2 {
			t.Errorf("docs/ttl.md advises a TTL of twice the outage, but a TTL of %s leaves only %s", ttl, patience)
		}
	}
	if !strings.Contains(string(page), table+"\n") {
		t.Errorf("docs/ttl.md must have these rows:\n%s", table)
	}
	// This is the number in the help of --ttl. An election takes up to 3 s.
	if above, below := patienceOfRun(6*time.Second), patienceOfRun(5*time.Second); above < 3*time.Second || below >= 3*time.Second {
		t.Errorf("a TTL of 6s leaves %s, one of 5s %s", above, below)
	}
}

func TestWatchdogReplacesAHungAgentInTime(t *testing.T) {
	unit, err := os.ReadFile("../../../deploy/systemd/raftlock.service")
	if err != nil {
		t.Fatal(err)
	}
	away := 3 * time.Second // for the start, and an election
	for _, setting := range []string{"WatchdogSec", "TimeoutAbortSec", "RestartSec"} {
		found := regexp.MustCompile(`(?m)^` + setting + `=(.+)$`).FindSubmatch(unit)
		if found == nil {
			t.Fatalf("the unit has no %s", setting)
		}
		length, err := time.ParseDuration(string(found[1]))
		if err != nil {
			t.Fatal(err)
		}
		away += length
	}
	if patience := patienceOfRun(DefaultTTL); away > patience {
		t.Errorf("a hung agent is away for up to %v, but jobs are stopped after %v", away, patience)
	}
}
