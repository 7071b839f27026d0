package clients

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/raftlock/raftlock/tests/helpers/devagent"
	"github.com/raftlock/raftlock/tests/helpers/needs"
)

// TestSpringBoot runs the recipe for ShedLock as it is printed, in two instances of an application with
// other tasks. One instance starts a slow task and many @Async calls just before each run is due.
func TestSpringBoot(t *testing.T) {
	needs.Only(t, "clients")
	const period, minimumTime = 20, 10 // the recipe's, in seconds
	for boot, shedLock := range map[string]string{"3.5.16": "6.10.0", "4.2.0": "7.12.0"} {
		p := project{t: t, dir: t.TempDir(), agent: &devagent.Agent{}}
		classPath := buildBootApplication(p, boot, shedLock) // one at a time, because they share Maven's repository
		t.Run(boot, func(t *testing.T) {
			t.Parallel()
			agent := devagent.Start(t, bin)
			start := func(args ...string) program {
				cmd := exec.Command("java", append([]string{noPerfData, "-XX:TieredStopAtLevel=1", "-cp", classPath, "app.App"}, args...)...)
				cmd.Dir, cmd.Env = p.dir, agent.Env()
				instance := startProgram(t, cmd)
				instance.prints("^ready")
				return instance
			}
			idle, busy := start(), start("--newsletter=18/20 * * * * *")
			first := (time.Now().Unix()+3)/period*period + period
			time.Sleep(time.Until(time.Unix(first+2*period, 0)))

			for due := first; due < first+2*period; due += period {
				if n := noted(idle, "report", due, period) + noted(busy, "report", due, period); n != 1 {
					t.Errorf("the job that was due at %d ran %d times", due, n)
				}
				for _, instance := range []program{idle, busy} {
					if n := noted(instance, "refresh", due, minimumTime); n != 1 {
						t.Errorf("the task without a lock that was due at %d ran %d times in time", due, n)
					}
				}
			}
			output := busy.Log()
			if all, boots := strings.Count(output, "mail in "), strings.Count(output, "mail in task-"); all == 0 || boots != all {
				t.Errorf("Boot's executor ran %d of %d @Async calls", boots, all)
			}
			if t.Failed() {
				t.Logf("the idle instance:\n%s\nthe busy one:\n%s", idle.Log(), output)
			}
		})
	}
}

// buildBootApplication returns the class path of the application with the recipe.
func buildBootApplication(p project, boot, shedLock string) string {
	must(p.t, os.CopyFS(p.dir, os.DirFS("testdata/springboot")))
	recipe := readSection(p.t, "docs/spring.md", "ShedLock")
	p.write("Jobs.java", "package app;\n"+recipe.code("java"))
	p.write("application.properties", recipe.code("ini"))
	p.write(".mvn/jvm.config", "-XX:TieredStopAtLevel=1")
	p.run(append(maven("dependency:copy-dependencies"), "-Dboot.version="+boot, "-Dshedlock.version="+shedLock)...)
	classPath := strings.Join([]string{p.dir + "/classes", filepath.Join(root, "sdk/java/target/classes"), p.dir + "/target/dependency/*"}, ":")
	p.run("javac", "-J-XX:TieredStopAtLevel=1", "-proc:none", "-cp", classPath, "-d", "classes", "App.java", "Jobs.java")
	return classPath
}

// noted returns how often an instance has begun a task in these seconds of the clock.
func noted(instance program, task string, from, seconds int64) (n int) {
	for _, match := range regexp.MustCompile(task+` at (\d+)\n`).FindAllStringSubmatch(instance.Log(), -1) {
		at, err := strconv.ParseInt(match[1], 10, 64)
		must(instance.t, err)
		if from <= at && at < from+seconds {
			n++
		}
	}
	return n
}
