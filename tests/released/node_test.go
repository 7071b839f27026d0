package released

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/raftlock/raftlock/tests/helpers/devagent"
)

// The Node.js client has no listing. Programs that use all that the previous release exported must
// compile and pass with today's client and agent.
func TestNodeProgramsOfThePreviousReleasePass(t *testing.T) {
	t.Parallel()
	programs, err := filepath.Glob(filepath.Join(Previous().NodeDir(root), "*.ts"))
	if err != nil || len(programs) == 0 {
		t.Fatalf("%s has no programs: %v", Previous().NodeDir(root), err)
	}
	agent := devagent.Start(t, bin)
	for _, program := range programs {
		t.Run(filepath.Base(program), func(t *testing.T) {
			cmd := exec.CommandContext(t.Context(), "node", compileTypeScript(t, program))
			cmd.Env = append(agent.Env(), "RAFTLOCK_SIDECAR="+filepath.Join(bin, "raftlock-sidecar"))
			var log strings.Builder
			cmd.Stderr = &log
			if out, err := cmd.Output(); err != nil || !strings.HasSuffix(string(out), "passed\n") {
				t.Errorf("%s fails today: %v\n%s%s\nChange it only for a break that has its upgrade step in the changelog.", program, err, out, &log)
			}
		})
	}
}

// compileTypeScript compiles a program in a project that has today's package, and returns the result.
func compileTypeScript(t *testing.T, program string) string {
	devagent.NeedsDriver(t, root, "node")
	project := t.TempDir()
	sdk, err := filepath.Abs(filepath.Join(root, "sdk", "node"))
	source, readErr := os.ReadFile(program)
	if err := errors.Join(err, readErr,
		os.WriteFile(filepath.Join(project, "program.mts"), source, 0o600),
		os.Mkdir(filepath.Join(project, "node_modules"), 0o700),
		os.Symlink(sdk, filepath.Join(project, "node_modules", "raftlock")),
	); err != nil {
		t.Fatal(err)
	}
	tsc := exec.CommandContext(t.Context(), "node", filepath.Join(sdk, "node_modules", "typescript", "lib", "tsc.js"), "--strict", "--target", "es2026", "--module", "nodenext",
		"--typeRoots", filepath.Join(sdk, "node_modules", "@types"), "--types", "node", "--skipLibCheck", "program.mts")
	tsc.Dir = project
	devagent.Output(t, tsc)
	return filepath.Join(project, "program.mjs")
}
