package clients

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/raftlock/raftlock/sdk/go/raftlocktest"
	"github.com/raftlock/raftlock/tests/helpers/devagent"
	"github.com/raftlock/raftlock/tests/helpers/needs"
)

// TestSpring runs the recipes of docs/spring.md and sdk/java/SPRING.md without Boot in two JVMs, through an outage,
// a revocation and a shutdown.
func TestSpring(t *testing.T) {
	needs.Only(t, "clients")
	t.Setenv("RAFTLOCK_SIDECAR", filepath.Join(bin, "raftlock-sidecar"))
	p := project{t: t, dir: t.TempDir(), agent: &devagent.Agent{}}
	must(t, os.CopyFS(p.dir, os.DirFS("testdata/spring")))
	jobs := readSection(t, "docs/spring.md", "ShedLock").code("java")
	jobs = replace(t, jobs, `class Jobs \{`, "$0"+readSection(t, "sdk/java/SPRING.md", "ShedLock without Boot's scheduler").code("java"))
	p.write("Jobs.java", replace(t, jobs, `\*/\d+`, "*/5"))
	jobs = replace(t, jobs, `\*/\d+`, "*/20")
	jobs = replace(t, jobs, `Report\.write.*`, javaPrintsRun)
	p.write("TwoJobs.java", replace(t, jobs, `class Jobs \{`,
		`class TwoJobs { @Scheduled(fixedDelay = 1) public void slow() throws Exception { Thread.sleep(Long.MAX_VALUE); }`))
	p.write("Leadership.java", readSection(t, "sdk/java/SPRING.md", "Spring's leader initiator").code("java"))
	p.write(".mvn/jvm.config", "-XX:TieredStopAtLevel=1")
	p.run(maven("dependency:copy-dependencies")...)
	path := strings.Join([]string{p.dir, filepath.Join(root, "sdk/java/target/classes"), p.dir + "/target/dependency/*"}, ":")
	p.run("javac", "-J-XX:TieredStopAtLevel=1", "-proc:none", "-cp", path, "App.java", "Jobs.java", "TwoJobs.java", "Leadership.java")

	t.Run("ShedLock", func(t *testing.T) {
		s := startSpring(t, path, "Jobs")
		s.outage()
		s.revoke("report")
		s.await(s.first, `lock "report".*revoked`, 1)
		time.Sleep(10 * time.Second) // two runs are due
		if s.count(s.second, "^start") > 0 {
			t.Fatal("a second task has started beside the first")
		}
		s.first.Signal(syscall.SIGTERM)
		s.await(s.second, "^start", 1)
	})

	t.Run("ShedLock beside a slow task", func(t *testing.T) {
		t.Parallel()
		runsOncePerPeriod(t, p.dir, "report", 20*time.Second, "java", noPerfData, "-XX:TieredStopAtLevel=1", "-cp", path, "App", "TwoJobs")
	})

	t.Run("initiator", func(t *testing.T) {
		s := startSpring(t, path, "Leadership")
		s.outage()
		s.await(s.first, "^stop", 1)
		leader := s.awaitLeader(2)
		client := s.agent.Client()
		before, err := client.Get(t.Context(), "billing/planner")
		must(t, err)
		s.revoke("billing/planner")
		s.await(leader, "^stop", s.count(leader, "^start"))
		if after, err := client.Get(t.Context(), "billing/planner"); err != nil || after.Token != before.Token {
			t.Fatalf("the lock was free before the leader had stopped: %+v, %v", after, err)
		}
		s.awaitLeader(3).Signal(syscall.SIGTERM)
		s.awaitLeader(4)
	})
}

// springPair is two instances of an application. The first one has got the lock.
type springPair struct {
	t             *testing.T
	agent         *raftlocktest.Agent
	first, second *devagent.Process
}

func startSpring(t *testing.T, classPath, configuration string) *springPair {
	t.Parallel()
	s := &springPair{t: t, agent: raftlocktest.Start(t)}
	s.first = s.start(classPath, configuration)
	s.await(s.first, "^start", 1)
	s.second = s.start(classPath, configuration)
	s.await(s.second, "^ready", 1)
	return s
}

func (s *springPair) start(classPath, configuration string) *devagent.Process {
	cmd := exec.Command("java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-cp", classPath, "App", configuration)
	cmd.Env = append(os.Environ(), "RAFTLOCK_SOCKET="+s.agent.Socket)
	return devagent.Run(s.t, cmd)
}

func (s *springPair) outage() {
	s.agent.Disconnect()
	time.Sleep(15 * time.Second)
	s.agent.Reconnect()
}

func (s *springPair) revoke(lock string) {
	admin := project{t: s.t, agent: &devagent.Agent{AdminSocket: s.agent.AdminSocket}}
	admin.run(filepath.Join(bin, "raftlock"), "admin", "force-release", lock)
}

func (s *springPair) count(in *devagent.Process, line string) int {
	return len(regexp.MustCompile("(?m)"+line).FindAllString(in.Log(), -1))
}

func (s *springPair) await(in *devagent.Process, line string, times int) {
	s.t.Helper()
	devagent.Await(s.t, patience, fmt.Sprintf("%d lines with %q", times, line), func() bool { return s.count(in, line) >= times })
}

// awaitLeader waits until this many terms have begun, and returns the JVM that leads.
func (s *springPair) awaitLeader(terms int) *devagent.Process {
	s.t.Helper()
	devagent.Await(s.t, patience, fmt.Sprint("term ", terms), func() bool { return s.count(s.first, "^start")+s.count(s.second, "^start") >= terms })
	if s.count(s.first, "^start") > s.count(s.first, "^stop") {
		return s.first
	}
	return s.second
}
