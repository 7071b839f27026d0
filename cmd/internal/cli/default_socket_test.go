//go:build linux && !portable

package cli

import (
	"os/exec"
	"testing"

	"github.com/raftlock/raftlock/tests/helpers/needs"
)

func TestAgentThatStartsLaterIsFound(t *testing.T) {
	needs.Long(t)
	needs.Programs(t, "bash")
	if !needs.Root(t, "a private /run") {
		return
	}
	self := testProgram(t)
	_, socket := startAgent(t)
	const script = `set -e
		mount -t tmpfs tmpfs /run
		mkdir /run/raftlock
		unset RAFTLOCK_SOCKET
		(exec -a raftlock "$0" run --timeout 1m a -- printenv RAFTLOCK_SOCKET) & run=$!
		(exec -a raftlock "$0" acquire --timeout 1m --owner me b >/dev/null) & acquire=$!
		sleep 1
		ln -s "$1" /run/raftlock/raftlock.sock
		wait $run
		wait $acquire`
	cmd := exec.CommandContext(patient(t), "unshare", "--mount", "bash", "-c", script, self, socket)
	var stderr transcript
	cmd.Stderr = &stderr
	if out, err := cmd.Output(); err != nil || string(out) != "/run/raftlock/raftlock.sock\n" {
		t.Errorf("the job's socket is %q: %v\n%s", out, err, &stderr)
	}
}
