package clients

import (
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"syscall"
	"testing"
	"time"

	"github.com/raftlock/raftlock/tests/helpers/devagent"
	"github.com/raftlock/raftlock/tests/helpers/needs"
)

// These tests run the recipes for scheduled jobs with their real schedulers, and with other numbers than the manual's.

const javaPrintsRun = `System.out.println("ran at " + System.currentTimeMillis());`

var printedRun = regexp.MustCompile(`ran at (\d+)\n`)

func TestNodeSchedule(t *testing.T) {
	needs.Only(t, "clients")
	p := newNodeProject(t)
	p.run("npm", "install", "--no-audit", "node-cron@4.7.0")
	recipe := readSection(t, "docs/schedulers.md", "Node.js").code("js")
	recipe = replace(t, recipe, `0 3 `, `*/10 * * `)
	recipe = replace(t, recipe, `600_000`, `3000`)
	recipe = replace(t, recipe, `7_200_000`, `45_001`) // a quarter more is not a whole number
	p.write("nightly.mjs", replace(t, recipe, `console\.log.*`, `console.log('ran at ' + Date.now());`))
	runsOncePerPeriod(t, p.dir, "nightly", 10*time.Second, "node", "nightly.mjs")
	pauseRepeatsNoRun(t, p.dir, "nightly", 10*time.Second, "node", "nightly.mjs")
}

func TestJavaSchedule(t *testing.T) {
	needs.Only(t, "clients")
	needsMaven(t)
	p := newProject(t, t.TempDir())
	recipe := readSection(t, "docs/schedulers.md", "Java").code("java")
	recipe = replace(t, recipe, `ofDays\(1\)`, `ofSeconds(10)`)
	recipe = replace(t, recipe, `ofMinutes\(10\)`, `ofSeconds(3)`)
	p.write("Nightly.java", replace(t, recipe, `System\.out.*`, javaPrintsRun))
	classes := filepath.Join(root, "sdk/java/target/classes")
	command := []string{"java", noPerfData, "-XX:TieredStopAtLevel=1", "-cp", classes, "Nightly.java"}
	runsOncePerPeriod(t, p.dir, "nightly", 10*time.Second, command...)
	pauseRepeatsNoRun(t, p.dir, "nightly", 10*time.Second, command...)
}

// runsOncePerPeriod runs the command on two hosts. The second starts between two runs,
// and the agent of the first answers late when the next run is due.
func runsOncePerPeriod(t *testing.T, dir, lock string, period time.Duration, command ...string) {
	const delay = 4 * time.Second // just within the default timeout of a try
	cluster := devagent.StartCluster(t, devagent.Config{Bin: bin, Voters: 1})
	forwarder := cluster.AddHost(t, "--role", "forwarder")
	cluster.AwaitReady(t)
	first := startAndAwaitRun(t, forwarder, dir, command)
	awaitFree(first, forwarder, lock)
	forwarder.Pause()
	second := startAndAwaitRun(t, cluster.Hosts[0], dir, command)
	time.Sleep(delay)
	forwarder.Resume()
	wantThreePeriods(first, second, period)
}

// pauseRepeatsNoRun pauses one instance until another has run the job, and the minimum time has passed.
func pauseRepeatsNoRun(t *testing.T, dir, lock string, period time.Duration, command ...string) {
	cluster := devagent.StartCluster(t, devagent.Config{Bin: bin, Voters: 1})
	cluster.AwaitReady(t)
	host := cluster.Hosts[0]
	first := startAndAwaitRun(t, host, dir, command)
	awaitFree(first, host, lock)
	first.Signal(syscall.SIGSTOP)
	second := startAndAwaitRun(t, host, dir, command)
	awaitFree(second, host, lock)
	first.Signal(syscall.SIGCONT)
	wantThreePeriods(first, second, period)
}

func startAndAwaitRun(t *testing.T, host *devagent.Member, dir string, command []string) program {
	cmd := exec.Command(command[0], command[1:]...)
	cmd.Dir, cmd.Env = dir, host.Env()
	instance := startProgram(t, cmd)
	instance.prints(printedRun.String())
	return instance
}

func awaitFree(holder program, host *devagent.Member, lock string) {
	holder.await("the lock's release", func() bool {
		info, err := host.Client.Get(holder.t.Context(), lock)
		must(holder.t, err)
		return !info.Held && info.Kept == 0
	})
}

// wantThreePeriods waits for the third run, and checks that no period has had two.
func wantThreePeriods(first, second program, period time.Duration) {
	t := first.t
	t.Helper()
	var runs [][]string
	first.await("a third run on either host", func() bool {
		runs = printedRun.FindAllStringSubmatch(first.Log()+second.Log(), -1)
		return len(runs) >= 3
	})
	seen := map[int64]bool{}
	for _, run := range runs {
		millis, err := strconv.ParseInt(run[1], 10, 64)
		must(t, err)
		number := (millis + 100) / period.Milliseconds() // a timer can fire a little early
		if seen[number] {
			t.Fatalf("the job ran twice in one period; the first host:\n%s\nthe second:\n%s", first.Log(), second.Log())
		}
		seen[number] = true
	}
}
