package cli

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/raftlock/raftlock/tests/helpers/needs"
)

// threadsOfRun counts the threads of the runner, the warden and the witness.
func threadsOfRun(p *program) (n int) {
	for _, pid := range append(childrenOf(p.cmd.Process.Pid), p.cmd.Process.Pid) {
		threads, _ := os.ReadDir(fmt.Sprintf("/proc/%d/task", pid))
		n += len(threads)
	}
	return n
}

// Threads count against ulimit -u. Go starts a few for each CPU that it may use.
func TestRunHasFewThreadsOnALargeHost(t *testing.T) {
	t.Parallel()
	_, socket := startAgent(t)
	p := startWith(t, []string{"GOMAXPROCS=64"}, "--socket", socket, "run", "a", "--", "sh", "-c", `echo "$GOMAXPROCS"; exec sleep 60`)
	p.printsLine("64")
	if n := threadsOfRun(p); n > 30 {
		t.Errorf("%d threads", n)
	}
}

// Go crashes if it cannot start a thread. So the runner and the warden must need none once the job runs.
func TestJobUsesUpTheLimitOnProcesses(t *testing.T) {
	t.Parallel()
	if !needs.Root(t, "a job that uses up ulimit -u") {
		return
	}
	for i, stop := range []stopper{termToRunner, forceRelease} {
		t.Run(fmt.Sprint(i), func(t *testing.T) {
			t.Parallel()
			a, socket := startAgent(t)
			if err := os.Chmod(filepath.Dir(socket), 0o711); err != nil {
				t.Fatal(err)
			}
			if err := os.Chmod(socket, 0o777); err != nil {
				t.Fatal(err)
			}
			self, err := os.Open(testProgram(t))
			if err != nil {
				t.Fatal(err)
			}
			defer self.Close()
			// The subshell exits when it cannot fork, and the last sleep takes its place.
			const job = `sleep 60 | cat & (while sleep 60 & do :; done) 2>/dev/null; sleep 60 & echo full; wait`
			p := prepare(t, nil)
			p.cmd.Path, p.cmd.ExtraFiles = "/bin/bash", []*os.File{self}
			p.cmd.Args = []string{"bash", "-c", `ulimit -u 50; exec -a raftlock /proc/self/fd/3 --socket "$0" run a -- sh -c "$1"`, socket, job}
			user := uint32(1<<30 + 2*os.Getpid() + i) // the limit counts all processes of the user
			p.cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: user, Gid: user}}
			p.begin()
			p.line()
			stop(t, a, p)
			p.rest()
			p.exits([]int{143, 76}[i])
			if said := p.stderr.String(); strings.Contains(said, "runtime") {
				t.Errorf("it crashed: %s", said)
			}
			await(t, a, "release a 1")
		})
	}
}
