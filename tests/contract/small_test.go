package contract

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/raftlock/raftlock/tests/devagent"
	"github.com/raftlock/raftlock/tests/needs"
)

func needsDriver(t *testing.T, client, missing string) {
	t.Helper()
	needs.Long(t)
	if _, err := os.Stat(filepath.Join(root, ".bin", "drivers", client)); err != nil {
		needs.LeaveOut(t, missing)
	}
}

func TestNode(t *testing.T) {
	needsDriver(t, "node", "Node.js (make node-driver)")
	check(t, program{args: []string{"node", "testdata/worker.mjs"}},
		kind{name: "lead", loop: true, lacks: []string{"resign"}},
		kind{name: "withLock", lacks: []string{"stop", "resign"}},
		kind{name: "tryWithLock", tries: true, lacks: []string{"stop", "resign"}})
}

func TestJava(t *testing.T) {
	needsDriver(t, "java", "Java (make java-driver)")
	classes := t.TempDir()
	classPath := classes + ":" + devagent.JavaClassPath(t, root)
	javac := exec.Command("javac", "-J-XX:TieredStopAtLevel=1", "-proc:none", "-cp", classPath, "-d", classes, "testdata/Worker.java")
	if out, err := javac.CombinedOutput(); err != nil {
		t.Fatalf("javac: %v\n%s", err, out)
	}
	check(t, program{args: []string{"java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-XX:-UsePerfData", "-cp", classPath, "Worker"}},
		kind{name: "lead", loop: true, lacks: []string{"resign"}},
		kind{name: "executeLocked", lacks: []string{"stop", "resign", "release", "maximum", "extend"}},
		kind{name: "ShedLock", tries: true, deaf: true, ownTTL: true, lacks: []string{"stop", "resign", "release", "close"}})
}
