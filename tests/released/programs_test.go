package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/raftlock/raftlock/tests/devagent"
	"github.com/raftlock/raftlock/tests/needs"
)

// Programs that were written for a released version must pass unchanged with today's
// agent, CLI and SDKs. Each program checks the answers that it gets.
func TestReleasedProgramsPass(t *testing.T) {
	t.Parallel()
	agent := devagent.Start(t, bin)
	host, _, _ := strings.Cut(agent.HTTP, ":")
	passes := func(t *testing.T, env []string, args ...string) {
		t.Helper()
		cmd := exec.CommandContext(t.Context(), args[0], args[1:]...)
		cmd.Env = append(agent.Env(), env...)
		if out, err := cmd.CombinedOutput(); err != nil || !strings.HasSuffix(string(out), "passed\n") {
			t.Errorf("%v fails today: %v\n%s", args, err, out)
		}
	}
	for _, version := range []string{"46062b7", "1f140e07"} {
		dir := "./testdata/" + version
		t.Run(version+"/Go", func(t *testing.T) { passes(t, nil, "go", "run", "-buildvcs=false", "-ldflags=-w", dir+"/goprogram") })
		t.Run(version+"/Python", func(t *testing.T) {
			python, env := devagent.Python(t, root)
			passes(t, env, python, filepath.Join(dir, "program.py"))
		})
		t.Run(version+"/shell", func(t *testing.T) {
			needs.Programs(t, "curl", "awk")
			// The script starts a second agent. The settings of 46062b7 give its socket to group 0,
			// which an ordinary user may not do: a variable overrides that.
			env := []string{"HTTP=" + agent.HTTP, "HTTP_FREE=" + host + ":7952", "RAFTLOCK_SOCKET_GROUP=" + strconv.Itoa(os.Getgid())}
			passes(t, env, "bash", filepath.Join(dir, "script.sh"))
		})
	}
}
