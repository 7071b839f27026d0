package contract

import (
	"os/exec"
	"testing"

	"github.com/raftlock/raftlock/tests/helpers/devagent"
	"github.com/raftlock/raftlock/tests/helpers/needs"
)

func TestNode(t *testing.T) {
	needs.Long(t)
	devagent.NeedsDriver(t, root, "node")
	check(t, program{args: []string{"node", "testdata/worker.mjs"}},
		kind{name: "lead", loop: true, lacks: []string{"resign"}},
		kind{name: "withLock", lacks: []string{"stop", "resign"}},
		kind{name: "tryWithLock", tries: true, lacks: []string{"stop", "resign"}},
		kind{name: "lock", holds: withHandle, closeWaits: true},
		kind{name: "using", holds: inBlock, closeWaits: true})
}

func TestNodeWaits(t *testing.T) {
	needs.Long(t)
	devagent.NeedsDriver(t, root, "node")
	checkWaits(t, program{args: []string{"node", "testdata/waiter.mjs"}}, nil, calls{
		waits:     []string{"lock", "shared", "permit", "withLock"},
		direct:    []string{"lock", "shared", "permit", "withLock"},
		unlimited: []string{"lead"},
		steadfast: []string{"lead"},
		loops:     []string{"lead-loop"},
		periodic:  []string{"periodic"},
		tries:     []string{"tryLock"},
		fragile:   []string{"lock-in-lock", "lock-in-other"},
	})
}

func javaProgram(t *testing.T, class string) program {
	needs.Long(t)
	devagent.NeedsDriver(t, root, "java")
	classes := t.TempDir()
	classPath := classes + ":" + devagent.JavaClassPath(t, root)
	javac := exec.Command("javac", "-J-XX:TieredStopAtLevel=1", "-proc:none", "-cp", classPath, "-d", classes, "testdata/"+class+".java")
	devagent.Output(t, javac)
	return program{args: []string{"java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-XX:-UsePerfData", "-cp", classPath, class}}
}

func TestJavaWaits(t *testing.T) {
	checkWaits(t, javaProgram(t, "Waiter"), nil, calls{
		waits:     []string{"lock", "shared", "permit", "Mutex.tryLock"},
		direct:    []string{"lock", "shared", "permit"},
		unlimited: []string{"Mutex.lock", "executeLocked", "lead"},
		steadfast: []string{"lead"},
		loops:     []string{"lead-loop", "Mutex-loop", "registry-loop"},
		jobs:      []string{"ShedLock"},
		periodic:  []string{"periodic"},
		tries:     []string{"tryLock"},
		fragile:   []string{"lock-in-lock", "lock-in-other"},
	})
}

func TestJava(t *testing.T) {
	check(t, javaProgram(t, "Worker"),
		kind{name: "lead", loop: true, lacks: []string{"resign"}},
		kind{name: "executeLocked", lacks: []string{"stop", "resign", "release", "maximum", "extend"}},
		kind{name: "ShedLock", tries: true, deaf: true, ownTTL: true, lacks: []string{"stop", "resign", "release", "close"}},
		kind{name: "lock", holds: withHandle},
		kind{name: "Mutex", holds: withHandle, deaf: true})
}
