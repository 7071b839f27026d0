package clients

import (
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/raftlock/raftlock/tests/helpers/devagent"
	"github.com/raftlock/raftlock/tests/helpers/needs"
)

// These tests change a recipe in three ways: its minimum time is short, its job lasts until the file
// "finish" exists, and a scheduler calls it again and again, and prints "tried" after each call that succeeds.

func TestNodeJobOutlastsAnOutage(t *testing.T) {
	needs.Long(t)
	p := newNodeProject(t)
	recipe := nodeJob(t)
	recipe = replace(t, recipe, `600_000`, `2000`)
	recipe = replace(t, recipe, `console\.log.*`, `$0 while (!existsSync('finish')) await sleep(50);`)
	recipe = replace(t, recipe, `await nightly.*`, `for (;; await sleep(200)) try { $0 console.log('tried'); } catch (e) { console.log(e); }`)
	p.write("nightly.mjs", `import { existsSync } from 'node:fs'; import { setTimeout as sleep } from 'node:timers/promises';`+recipe)
	jobOutlastsAnOutage(p, "node", "nightly.mjs")
}

func TestJavaJobOutlastsAnOutage(t *testing.T) {
	needsMaven(t)
	p := newProject(t, t.TempDir())
	recipe := javaJob(t)
	recipe = replace(t, recipe, `ofMinutes\(10\)`, `ofSeconds(2)`)
	recipe = replace(t, recipe, `System\.out.*`, `$0 while (!new java.io.File("finish").exists()) Thread.sleep(50);`)
	recipe = replace(t, recipe, `run\(.*\);`,
		`for (;; Thread.sleep(200)) try { $0 System.out.println("tried"); } catch (RaftLockException e) { System.out.println(e); }`)
	p.write("Nightly.java", recipe)
	jobOutlastsAnOutage(p, "java", noPerfData, "-XX:TieredStopAtLevel=1", "-cp", filepath.Join(root, "sdk/java/target/classes"), "Nightly.java")
}

// nodeJob returns the recipe for Node.js without its scheduler. It tries the job once.
func nodeJob(t *testing.T) string {
	t.Helper()
	recipe := readSection(t, "docs/schedulers.md", "Node.js").code("js")
	return replace(t, replace(t, recipe, `import cron .*`, ""), `cron\.schedule.*`, "await nightly();")
}

// javaJob is like nodeJob, for Java.
func javaJob(t *testing.T) string {
	t.Helper()
	return replace(t, readSection(t, "docs/schedulers.md", "Java").code("java"), `(?s:while \(true\).*)`, "run(CLIENT); } }")
}

// replace replaces the only match of a pattern.
func replace(t *testing.T, code, pattern, with string) string {
	t.Helper()
	section{t, code}.find("(" + pattern + ")")
	return regexp.MustCompile(pattern).ReplaceAllString(code, with)
}

// jobOutlastsAnOutage runs the command on two hosts, and kills the agent of the one that has the job.
func jobOutlastsAnOutage(p project, command ...string) {
	const running = "running the job"
	t := p.t
	cluster := devagent.StartCluster(t, devagent.Config{Bin: bin, Voters: 1})
	forwarder := cluster.AddHost(t, "--role", "forwarder")
	cluster.AwaitReady(t)
	start := func(host *devagent.Member) program {
		cmd := exec.Command(command[0], command[1:]...)
		cmd.Dir, cmd.Env = p.dir, host.Env()
		return startProgram(t, cmd)
	}
	first := start(forwarder)
	first.prints(running)
	second := start(cluster.Hosts[0])

	forwarder.Kill()
	time.Sleep(12 * time.Second) // longer than the default TTL
	forwarder.Restart(t)
	tries := strings.Count(second.Log(), "tried")
	second.await("two more tries", func() bool {
		output := second.Log()
		if strings.Contains(output, running) {
			t.Fatalf("a second copy runs beside the first, which has printed:\n%s", first.Log())
		}
		return strings.Count(output, "tried") >= tries+2
	})

	p.write("finish", "")
	first.await("the next run on either host", func() bool { return strings.Count(first.Log()+second.Log(), running) > 1 })
}
