package docs

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"
)

func TestDrainNamesWaiters(t *testing.T) {
	t.Parallel()
	r := newRivals(t, "service")
	r.sh("raftlock run --hold-at-least 1h service -- true") // taken, but by no process of this host
	standby := r.start("standby", exec.Command("sh", "-c", "exec raftlock run service -- true"))
	r.awaitWaiters(1)
	script := r.start("script", exec.Command("sh", "-c", "exec raftlock acquire service --owner deploy --wait 5m"))
	r.awaitWaiters(2)

	var said string
	r.await("the agent to know of both waits", func() bool {
		said = r.sh("raftlock admin drain")
		return strings.Contains(said, "wait for a lock here: 2;")
	})
	for _, want := range []string{
		"this agent can be stopped\n", "can still get their lock", `"service": "deploy"`, fmt.Sprintf(`"service": uid:%d, process `, os.Getuid()),
	} {
		if !strings.Contains(said, want) {
			t.Errorf("%q is missing in:\n%s", want, said)
		}
	}
	r.sh("raftlock admin force-release service --now --yes")
	r.wantStatus(0, standby, script)
}
