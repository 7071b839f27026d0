package release

import (
	"bufio"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"syscall"
	"testing"

	"github.com/raftlock/raftlock/tests/helpers/needs"
)

// npm and pnpm give the commands of raftlock-bin to sh, and Yarn 2 and later to Node.js.
func TestCommandOfTheNpmPackagePassesOnArgumentsSignalsAndStatus(t *testing.T) {
	needs.Long(t)
	needs.Programs(t, "node")
	dir := t.TempDir()
	programs := filepath.Join(dir, runtime.GOOS+"_"+runtime.GOARCH)
	if err := os.CopyFS(dir, os.DirFS("npm")); err != nil {
		t.Fatal(err)
	}
	if err := os.Mkdir(programs, 0o755); err != nil {
		t.Fatal(err)
	}
	const program = "#!/bin/sh\ntrap 'exit 7' TERM; echo \"$1\"; while sleep 0.1; do :; done"
	if err := os.WriteFile(filepath.Join(programs, "raftlock"), []byte(program), 0o755); err != nil {
		t.Fatal(err)
	}
	for _, interpreter := range []string{"sh", "node"} {
		cmd := exec.CommandContext(t.Context(), interpreter, filepath.Join(dir, "raftlock"), "two words")
		cmd.Stderr = os.Stderr
		out, err := cmd.StdoutPipe()
		if err == nil {
			err = cmd.Start()
		}
		if err != nil {
			t.Fatal(err)
		}
		line, _ := bufio.NewReader(out).ReadString('\n')
		_ = cmd.Process.Signal(syscall.SIGTERM)
		if err := cmd.Wait(); line != "two words\n" || cmd.ProcessState.ExitCode() != 7 {
			t.Errorf("with %s, the program printed %q, and ended with %v", interpreter, line, err)
		}
	}
}
