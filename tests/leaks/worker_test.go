package leaks

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftlock/raftlock/tests/helpers/devagent"
	"github.com/raftlock/raftlock/tests/helpers/needs"
)

// A client says how to start a worker.
type client struct {
	// command leaves the test out if the host lacks something.
	command func(*testing.T) []string
	// ownWays are the ways that not every worker has. They need only a free lock.
	ownWays []string
}

var clients = map[string]client{
	"go":      {goCommand, []string{"several", "plain", "watch", "locker", "named"}},
	"python":  {pythonCommand("threads_worker.py"), []string{"several", "plain", "watch", "scheduled", "redis", "tooz"}},
	"asyncio": {pythonCommand("asyncio_worker.py"), []string{"several", "plain", "watch", "scheduled", "redis"}},
	"node":    {nodeCommand, []string{"withLock", "tryWithLock"}},
	"java":    {javaCommand, []string{"mutex", "shedlock", "spring"}},
}

func goCommand(*testing.T) []string { return []string{os.Args[0], asGoWorker} }

// countedHeap lets a Python worker ask malloc for its heap. Free blocks in a thread's cache would count as used.
var countedHeap = []string{"PYTHONMALLOC=malloc", "GLIBC_TUNABLES=glibc.malloc.tcache_count=0"}

func pythonCommand(file string) func(*testing.T) []string {
	return func(t *testing.T) []string {
		python, env := devagent.Python(t, root)
		if exec.Command(python, "-c", "import ctypes; ctypes.CDLL(None).mallinfo2").Run() != nil {
			needs.LeaveOut(t, "glibc 2.33")
		}
		return slices.Concat([]string{"env"}, countedHeap, env, []string{python, filepath.Join("testdata", file)})
	}
}

func nodeCommand(t *testing.T) []string {
	devagent.NeedsDriver(t, root, "node")
	return []string{"node", "--expose-gc", root + "/sdk/node/build/leaks.js"}
}

func javaCommand(t *testing.T) []string {
	devagent.NeedsDriver(t, root, "java")
	// With these flags, a full collection leaves no garbage, and no thread reserves a part of the heap.
	return []string{
		"java", "-XX:+UseSerialGC", "-XX:MarkSweepDeadRatio=0", "-XX:-UseTLAB", "-XX:TieredStopAtLevel=1", "-XX:-UsePerfData",
		"-cp", devagent.JavaClassPath(t, root), "com.github.raftlock.LeakWorker",
	}
}

// A worker is a running program that calls one client. The package's comment has its protocol.
type worker struct {
	name     string
	process  *devagent.Process
	commands io.Writer
	answers  *bufio.Reader
	patience time.Duration // for one command
	// locks counts the names that it has been given.
	locks int
}

func startWorker(t *testing.T, name string, command []string) *worker {
	cmd := exec.Command(command[0], command[1:]...)
	commands, err := cmd.StdinPipe()
	must(t, err)
	answers, err := cmd.StdoutPipe()
	must(t, err)
	return &worker{name: name, process: devagent.Run(t, cmd), commands: commands, answers: bufio.NewReader(answers), patience: patience}
}

// ask sends a command, and returns its result. It kills a worker that does not answer in time.
func (w *worker) ask(command ...any) (string, error) {
	defer time.AfterFunc(w.patience, w.process.Kill).Stop()
	_, _ = fmt.Fprintln(w.commands, command...) // if the worker has exited, reading fails too
	line, err := w.answers.ReadString('\n')
	if err != nil {
		return "", fmt.Errorf("%s: %v: the worker has exited, or did not answer for %v", w.name, command, w.patience)
	}
	result, ok := strings.CutPrefix(strings.TrimSpace(line), "ok")
	if !ok {
		return "", fmt.Errorf("%s: %v: %s", w.name, command, result)
	}
	return result, nil
}

func (w *worker) measure(t *testing.T) (u usage) {
	result, err := w.ask("measure")
	must(t, err)
	must(t, json.Unmarshal([]byte(result), &u))
	descriptors, err := os.ReadDir(fmt.Sprintf("/proc/%d/fd", w.process.PID()))
	must(t, err)
	u["descriptors"] = len(descriptors)
	return u
}

// call lets the worker make calls with new names.
func (w *worker) call(way, prefix string, lanes, each int) error {
	w.locks += lanes * each
	_, err := w.ask(way, prefix, lanes, each)
	return err
}
