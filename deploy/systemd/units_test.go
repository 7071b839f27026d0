package systemd

import (
	"bytes"
	"debug/elf"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/raftlock/raftlock/tests/helpers/needs"
)

var units = []string{"raftlock.service", "raftlock.socket", "raftlock-admin.socket"}

// copied are the units in a directory of their own, with a program that exists.
func copied(t *testing.T, program string) (dir string) {
	t.Helper()
	dir = t.TempDir()
	for _, unit := range units {
		text, err := os.ReadFile(unit)
		must(t, err)
		text = bytes.ReplaceAll(text, []byte("/usr/bin/raftlock-sidecar"), []byte(program))
		must(t, os.WriteFile(filepath.Join(dir, unit), text, 0o644))
	}
	return dir
}

// tool runs a program of systemd's.
func tool(t *testing.T, dir string, name string, args ...string) (out string, err error) {
	t.Helper()
	needs.Programs(t, name)
	cmd := exec.Command(name, args...)
	cmd.Dir = dir
	all, err := cmd.CombinedOutput()
	return string(all), err
}

func TestUnitsAreUnderstood(t *testing.T) {
	dir := copied(t, "/bin/true")
	for _, unit := range units {
		// What is wrong with a line is a warning only: nothing may be said.
		if out, err := tool(t, dir, "systemd-analyze", "verify", "./"+unit); err != nil || out != "" {
			t.Errorf("systemd-analyze verify %s: %v\n%s", unit, err, out)
		}
	}
}

// Nothing else limits the memory that a user of the socket can make the agent use.
func TestMemoryIsLimited(t *testing.T) {
	text, err := os.ReadFile("raftlock.service")
	must(t, err)
	if !strings.Contains(string(text), "\nMemoryMax=50%\n") {
		t.Error("raftlock.service has no MemoryMax=50%, which docs/agent.md promises")
	}
}

// The agent locks all of its program or nothing, so a program that outgrows the limit loses its protection.
func TestProgramFitsTheLimitOfLockedMemory(t *testing.T) {
	text, err := os.ReadFile("raftlock.service")
	must(t, err)
	if !strings.Contains(string(text), "\nLimitMEMLOCK=64M\n") {
		t.Error("raftlock.service has no LimitMEMLOCK=64M, which the agent's log and docs/agent.md name")
	}
	program, err := elf.Open(filepath.Join(bin, "raftlock-sidecar"))
	must(t, err)
	defer func() { _ = program.Close() }()
	var size uint64
	for _, segment := range program.Progs {
		if segment.Type == elf.PT_LOAD {
			size += segment.Filesz + 2*segment.Align // whole pages are locked
		}
	}
	if size > 64<<20 {
		t.Errorf("the program has %d bytes: raise LimitMEMLOCK", size)
	}
}

// The least that systemd-analyze calls OK is 2.0 or lower; what is left is the
// network, and the processes of others, which the agent is there to know.
func TestUnitIsConfined(t *testing.T) {
	out, err := tool(t, copied(t, "/bin/true"), "systemd-analyze", "security", "--offline=true", "--threshold=20", "./raftlock.service")
	lines := strings.Split(strings.TrimSpace(out), "\n")
	if err != nil {
		t.Errorf("systemd-analyze security: %v\n%s", err, out)
	}
	t.Log(lines[len(lines)-1])
}
