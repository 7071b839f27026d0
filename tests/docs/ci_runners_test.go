package docs

// These are imitations of how CI runners start and cancel a job on Linux. They follow the runners'
// source code. No test uses the real services.

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"go.yaml.in/yaml/v3"
)

// workflowVariable holds a workflow. If it is set, the test binary is the GitHub worker that runs it.
const workflowVariable = "DOCS_TEST_WORKFLOW"

// githubWorker imitates Runner.Worker, the process that a self-hosted runner starts for each job. It
// is the parent of the steps' shells, and kills their orphans before it exits.
func githubWorker(workflow string) error {
	var parsed struct {
		Jobs map[string]struct{ Steps []struct{ Run string } }
	}
	if err := yaml.Unmarshal([]byte(workflow), &parsed); err != nil {
		return err
	}
	tracking := fmt.Sprint("RUNNER_TRACKING_ID=github_", os.Getpid())
	defer killOrphans(tracking)
	cancels := make(chan os.Signal, 3)
	signal.Notify(cancels, syscall.SIGINT, syscall.SIGTERM, syscall.SIGUSR1)

	for _, step := range parsed.Jobs["deploy"].Steps {
		if err := githubStep(step.Run, []string{tracking}, cancels); err != nil {
			return err
		}
	}
	return nil
}

// githubStep runs a step. To cancel it, the real worker sends three signals to the step's shell alone,
// seconds apart. Here they come from cancels, where SIGUSR1 stands for SIGKILL.
func githubStep(script string, env []string, cancels <-chan os.Signal) error {
	const file = ".git/step.sh" // "bash -c" would exec a single command by itself
	if err := os.WriteFile(file, []byte(script), 0o600); err != nil {
		return err
	}
	var log bytes.Buffer
	shell := exec.Command("bash", "-e", file)
	shell.Env, shell.Stdout, shell.Stderr = append(os.Environ(), env...), &log, &log
	shell.WaitDelay = 5 * time.Second // the real worker waits as long for the pipes. Here that fails the step
	if err := shell.Start(); err != nil {
		return err
	}
	ended := make(chan error)
	go func() { ended <- shell.Wait() }()
	var cancelled error
	for {
		select {
		case s := <-cancels:
			if s == syscall.SIGUSR1 {
				s = syscall.SIGKILL
			}
			cancelled = errors.New("the job was cancelled")
			_ = shell.Process.Signal(s) // the shell may have ended
		case err := <-ended:
			fmt.Print(&log)
			return errors.Join(err, cancelled)
		}
	}
}

// killOrphans kills every process that has this entry in its environment.
func killOrphans(entry string) {
	files, _ := filepath.Glob("/proc/[0-9]*/environ")
	for _, file := range files {
		if environ, _ := os.ReadFile(file); bytes.Contains(environ, []byte(entry+"\x00")) {
			pid, _ := strconv.Atoi(filepath.Base(filepath.Dir(file)))
			_ = syscall.Kill(pid, syscall.SIGKILL)
		}
	}
}

// A ciRunner starts and cancels jobs.
type ciRunner struct {
	command func() *exec.Cmd
	// cancel has what the runner does to a cancelled job, in order. pid is that of command.
	cancel []func(pid int)
}

func github(workflow string) ciRunner {
	send := func(s syscall.Signal) func(int) { return func(pid int) { _ = syscall.Kill(pid, s) } }
	return ciRunner{
		command: func() *exec.Cmd {
			self, _ := os.Executable() // without it, the command does not start
			worker := exec.Command(self)
			worker.Env = []string{workflowVariable + "=" + workflow}
			return worker
		},
		cancel: []func(int){send(syscall.SIGINT), send(syscall.SIGTERM), send(syscall.SIGUSR1)},
	}
}

// gitlab imitates the shell executor. One shell reads all lines of the job from its input, and runs
// them in a subshell. Signals go to its process group.
func gitlab(lines []string) ciRunner {
	return ciRunner{
		command: func() *exec.Cmd {
			shell := exec.Command("bash")
			shell.Stdin = strings.NewReader("set -eo pipefail\n: | {\n" + strings.Join(lines, "\n") + "\n}\nexit 0\n")
			return shell
		},
		cancel: []func(int){
			func(pid int) { _ = syscall.Kill(-pid, syscall.SIGTERM) },
			func(pid int) { _ = syscall.Kill(-pid, syscall.SIGKILL) },
		},
	}
}

// jenkins imitates an sh step.
func jenkins(script string) ciRunner {
	return ciRunner{
		command: func() *exec.Cmd { return exec.Command("sh", "-xec", script+"\nexit") },
		cancel:  []func(int){func(pid int) { readTree(pid).abort() }},
	}
}

// jenkinsWait stands for the 5 s that Jenkins waits for a tree of processes.
const jenkinsWait = 500 * time.Millisecond

// A processTree is a process and its descendants at one moment.
type processTree struct {
	process  *os.Process
	children []processTree
}

func readTree(pid int) (tree processTree) {
	tree.process, _ = os.FindProcess(pid) // it never fails on Unix
	files, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/children", pid))
	for _, file := range files {
		children, _ := os.ReadFile(file) // the thread may have ended
		for child := range strings.FieldsSeq(string(children)) {
			if id, err := strconv.Atoi(child); err == nil {
				tree.children = append(tree.children, readTree(id))
			}
		}
	}
	return tree
}

// abort terminates the tree of each of the step's processes in turn, as Jenkins does. It never sends SIGKILL.
func (tree processTree) abort() {
	tree.terminate(time.Now().Add(jenkinsWait))
	for _, child := range tree.children {
		child.abort()
	}
}

// terminate sends SIGTERM to each process, children first, and waits for its exit until the deadline.
func (tree processTree) terminate(deadline time.Time) {
	for _, child := range tree.children {
		child.terminate(deadline)
	}
	_ = tree.process.Signal(syscall.SIGTERM) // it may have ended
	for tree.process.Signal(syscall.Signal(0)) == nil {
		time.Sleep(10 * time.Millisecond)
		if time.Now().After(deadline) {
			return
		}
	}
}
