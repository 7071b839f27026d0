package openapi

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/raftlock/raftlock/tests/helpers/devagent"
	"github.com/raftlock/raftlock/tests/helpers/needs"
)

// Schemathesis makes valid and invalid requests from the file, sends them to a real agent, and
// compares the answers with the file. "make release-check STEPS=clients" runs this, and names the program.
func TestAgentFollowsTheFile(t *testing.T) {
	needs.Only(t, "protocols")
	root, err := filepath.Abs("../../..")
	if err != nil {
		t.Fatal(err)
	}
	bin := t.TempDir()
	if err := devagent.Programs(root, bin); err != nil {
		t.Fatal(err)
	}
	a := devagent.Start(t, bin, "--http-writes")
	for range 3 { // two holders and a waiter, so that lists have more of their fields
		devagent.Run(t, a.Command("raftlock", "run", "--permits", "2", "jobs/busy", "--", "sleep", "3600"))
	}
	testdata := filepath.Join(root, "tests/helpers/openapi/testdata")
	cmd := exec.Command(os.Getenv("RAFTLOCK_SCHEMATHESIS"), "--config-file", filepath.Join(testdata, "schemathesis.toml"),
		"run", filepath.Join(root, "docs/openapi.yaml"), "--url", "http://"+a.HTTP)
	cmd.Dir, cmd.Stdout, cmd.Stderr = t.TempDir(), os.Stdout, os.Stderr
	cmd.Env = append(os.Environ(), "SCHEMATHESIS_HOOKS="+filepath.Join(testdata, "hooks.py"), "no_proxy=*")
	if err := cmd.Run(); err != nil {
		t.Fatal(err)
	}
}
