package smoke

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/raftlock/raftlock/tests/helpers/devagent"
	"github.com/raftlock/raftlock/tests/helpers/needs"
)

var bin string

func TestMain(m *testing.M) {
	needs.SlowPackage(m)
	os.Exit(devagent.Main(m, "../..", &bin))
}

// hold starts a process that waits for the lock and keeps it. token returns once it has the lock.
// The lease is longer than the wait, so a lock that is only freed by its lease comes too late.
func hold(t *testing.T, agent *devagent.Agent) (holder *devagent.Process, token func() uint64) {
	t.Helper()
	read, write, err := os.Pipe()
	devagent.Must(t, err)
	defer write.Close()
	cmd := agent.Command("raftlock", "run", "--ttl", "2m", "--wait", "1m", "job", "--", "sh", "-c", "echo $RAFTLOCK_TOKEN; exec sleep 600")
	cmd.Stdout = write
	t.Cleanup(func() { _ = read.Close() })
	return devagent.Run(t, cmd), func() (token uint64) {
		t.Helper()
		if _, err := fmt.Fscanln(read, &token); err != nil {
			t.Fatalf("the holder printed no token: %v", err)
		}
		return token
	}
}

func TestKilledHolderLeavesTheLockToTheNext(t *testing.T) {
	agent := devagent.Start(t, bin)
	first, firstToken := hold(t, agent)
	before := firstToken()
	_, nextToken := hold(t, agent)

	out, err := agent.Command("raftlock", "run", "--wait", "0", "job", "--", "true").CombinedOutput()
	if err == nil || !strings.Contains(string(out), "is held") {
		t.Fatalf("a try for the held lock was not refused: %v\n%s", err, out)
	}

	first.Kill()
	if after := nextToken(); after <= before {
		t.Errorf("the next holder has token %d, and the killed one had %d", after, before)
	}
}
