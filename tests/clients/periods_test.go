//go:build adapters

package clients

import (
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"testing"
	"time"

	"github.com/raftlock/raftlock/tests/devagent"
)

// These tests run the recipes for scheduled jobs with their real schedulers, and with other numbers than the manual's.

const javaPrintsRun = `System.out.println("ran at " + System.currentTimeMillis());`

var printedRun = regexp.MustCompile(`ran at (\d+)\n`)

func TestNodeSchedule(t *testing.T) {
	p := newNodeProject(t)
	p.run("npm", "install", "--no-audit", "node-cron@4.6.0")
	recipe := readSection(t, "docs/schedulers.md", "Node.js").code("js")
	recipe = replace(t, recipe, `0 3 `, `*/10 * * `)
	recipe = replace(t, recipe, `600_000`, `3000`)
	recipe = replace(t, recipe, `7_200_000`, `45_001`) // a quarter more is not a whole number
	p.write("nightly.mjs", replace(t, recipe, `console\.log.*`, `console.log('ran at ' + Date.now());`))
	runsOncePerPeriod(t, p.dir, "nightly", 10*time.Second, "node", "nightly.mjs")
}

func TestJavaSchedule(t *testing.T) {
	needsMaven(t)
	p := newProject(t, t.TempDir())
	recipe := readSection(t, "docs/schedulers.md", "Java").code("java")
	recipe = replace(t, recipe, `ofDays\(1\)`, `ofSeconds(10)`)
	recipe = replace(t, recipe, `ofMinutes\(10\)`, `ofSeconds(3)`)
	p.write("Nightly.java", replace(t, recipe, `System\.out.*`, javaPrintsRun))
	classes := filepath.Join(root, "sdk/java/target/classes")
	runsOncePerPeriod(t, p.dir, "nightly", 10*time.Second, "java", noPerfData, "-XX:TieredStopAtLevel=1", "-cp", classes, "Nightly.java")
}

// runsOncePerPeriod runs the command on two hosts. The second starts between two runs,
// and the agent of the first answers late when the next run is due.
func runsOncePerPeriod(t *testing.T, dir, lock string, period time.Duration, command ...string) {
	const delay = 4 * time.Second // just within the default timeout of a try
	cluster := devagent.StartCluster(t, devagent.Config{Bin: bin, Voters: 1})
	forwarder := cluster.AddHost(t, "--role", "forwarder")
	cluster.AwaitReady(t)
	startAndAwaitRun := func(host *devagent.Member) program {
		cmd := exec.Command(command[0], command[1:]...)
		cmd.Dir, cmd.Env = dir, host.Env()
		instance := startProgram(t, cmd)
		instance.prints(printedRun.String())
		return instance
	}
	first := startAndAwaitRun(forwarder)
	first.await("the lock's release", func() bool {
		info, err := forwarder.Client.Get(t.Context(), lock)
		must(t, err)
		return !info.Held && info.Kept == 0
	})
	forwarder.Pause()
	second := startAndAwaitRun(cluster.Hosts[0])
	time.Sleep(delay)
	forwarder.Resume()

	var runs [][]string
	first.await("a third run on either host", func() bool {
		runs = printedRun.FindAllStringSubmatch(first.output()+second.output(), -1)
		return len(runs) >= 3
	})
	seen := map[int64]bool{}
	for _, run := range runs {
		millis, err := strconv.ParseInt(run[1], 10, 64)
		must(t, err)
		number := (millis + 100) / period.Milliseconds() // a timer can fire a little early
		if seen[number] {
			t.Fatalf("the job ran twice in one period; the first host:\n%s\nthe second:\n%s", first.output(), second.output())
		}
		seen[number] = true
	}
}
