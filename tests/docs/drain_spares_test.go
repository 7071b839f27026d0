package docs

import (
	"os/exec"
	"strings"
	"testing"

	"github.com/raftlock/raftlock/internal/errortext"
)

// deployJob takes further locks in every way that a script can, once its host is being drained.
const deployJob = `#!/bin/sh -e
cd "$SHARED"
echo started >> events
until [ -e drained ]; do sleep 0.02; done
raftlock run migration -- raftlock run --shared schema -- true
sh -ec 'raftlock hold held --pid $$'
token=$(raftlock acquire plain)
raftlock release plain --token "$token"
raftlock acquire busy --owner deploy --wait 5m --ttl 1s &
raftlock run busy -- true
wait $!
echo finished >> events
`

func TestDrainLetsAJobFinish(t *testing.T) {
	t.Parallel()
	r := newRivals(t, "busy")
	r.write("deploy", deployJob)
	r.sh("raftlock run --hold-at-least 1h busy -- true") // taken, but by no process of this host
	job := r.start("job", exec.Command("sh", "-c", `exec raftlock run deploy -- "$SHARED/deploy"`))
	r.awaitEvent("started")
	drain := r.start("drain", exec.Command("sh", "-c", "exec raftlock admin drain"))
	r.await("the drain", func() bool { return strings.Contains(drain.Log(), "still held") })
	r.write("drained", "")
	r.awaitWaiters(2)

	// It starts after the job's waiters, so they have looked for an obstacle too when it has found one.
	stranger := r.start("stranger", exec.Command("sh", "-c", "exec raftlock run other -- true"))
	r.await("the refusal", func() bool { return strings.Contains(stranger.Log(), errortext.Drained) })
	if got := r.sh("! raftlock acquire other --owner deploy 2>&1"); !strings.Contains(got, errortext.Drained) {
		t.Errorf("a plain request of another process: %s", got)
	}
	r.sh("raftlock admin force-release busy --now --yes")
	r.wantStatus(0, job, drain)
	r.wantEvents("started", "finished")
	if got := job.Log(); strings.Contains(got, errortext.Drained) {
		t.Errorf("the job's waiters blame the drain:\n%s", got)
	}
}
