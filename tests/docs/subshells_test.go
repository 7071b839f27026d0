package docs

import (
	"os/exec"
	"regexp"
	"strings"
	"testing"
)

// slowUpdate stays in the lock until the test lets it go.
const slowUpdate = `#!/bin/sh
echo begins >>"$SHARED/events"
while [ -e "$SHARED/slow" ]; do sleep 0.05; done
echo ends >>"$SHARED/events"
`

func TestHoldInSubshells(t *testing.T) {
	script := runBy(t, "docs/shell.md", t.Name())[0].text
	portable := regexp.MustCompile(`me=.* # in POSIX sh: `).ReplaceAllString(script, "")
	for shell, script := range map[string]string{"bash": script, "sh": portable} {
		t.Run(shell, func(t *testing.T) {
			t.Parallel()
			r := newRivals(t, "inventory")
			r.write("update.sh", slowUpdate)
			r.write("slow", "")
			cmd := exec.Command(shell, "-c", script)
			cmd.Dir = r.dir
			job := r.start(shell, cmd)
			r.awaitEvent("begins")
			r.awaitWaiters(1)
			r.remove("slow")
			r.wantStatus(0, job)
			r.wantEvents("begins", "ends", "begins", "ends")
			r.await("the release", func() bool { return !r.info().Held })
			for line := range strings.Lines(job.Log()) {
				if !strings.Contains(line, "waiting for") {
					t.Errorf("the script prints %s", line)
				}
			}
		})
	}
}
