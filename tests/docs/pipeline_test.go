package docs

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/raftlock/raftlock/tests/helpers/needs"
)

// deployStep is each step of a deploy. It runs for as long as $SHARED/$JOB.slow exists, whatever
// signal it can catch, and then succeeds. The kernel's lock on a file shows whether another step still runs.
const deployStep = `#!/bin/bash
say() { echo "$JOB $1" >>"$SHARED/events"; }
trap 'echo signal >>"$SHARED/$JOB.signals"' INT TERM
exec 9>>"$SHARED/busy" &>/dev/null
flock --nonblock 9 || say overlaps
say "$(basename "$0" .sh)"
while [[ -e $SHARED/$JOB.slow ]]; do sleep 0.05 9>&-; done
[[ -e /proc/$PPID ]] || say "was not waited for"
`

// A pipeline is a repository, and a runner that deploys its commits.
type pipeline struct {
	*rivals
	runner ciRunner
}

// tryPipeline runs a case in a new pipeline, and checks that the lock is free afterwards.
func tryPipeline(t *testing.T, runner ciRunner, script string, check func(pipeline)) {
	t.Parallel()
	p := pipeline{newRivals(t, "production"), runner}
	p.write("origin/deploy.sh", script)
	p.write("origin/upload.sh", deployStep)
	p.write("origin/activate.sh", deployStep)
	p.sh("git -C origin init --initial-branch main; git -C origin add .")
	check(p)
	p.await("the release", func() bool { return !p.info().Held })
}

// push makes a commit, and checks it out for a job of that name.
func (p pipeline) push(name string) {
	p.Helper()
	p.sh("git -C origin -c user.name=a -c user.email=a@example.com commit --allow-empty -m " + name +
		`; git clone --depth 1 "file://$PWD/origin" ` + name)
}

func (p pipeline) deploy(name string) rival {
	p.Helper()
	cmd := p.runner.command()
	cmd.Dir = filepath.Join(p.dir, name)
	return p.start(name, cmd)
}

// deploySlowly returns when a new commit's job is in its first step.
func (p pipeline) deploySlowly(name string) rival {
	p.Helper()
	p.write(name+".slow", "")
	p.push(name)
	job := p.deploy(name)
	p.awaitEvent(name + " upload")
	return job
}

// queue returns when a new commit's job waits at that place in the queue.
func (p pipeline) queue(name string, place uint64) rival {
	p.Helper()
	p.push(name)
	job := p.deploy(name)
	p.awaitWaiters(place)
	return job
}

// cancelHard does all that the runner does to a job that will not stop.
func (p pipeline) cancelHard(job rival) {
	for _, stage := range p.runner.cancel {
		stage(job.PID())
		select {
		case <-job.Done():
		case <-time.After(300 * time.Millisecond): // the runner's grace period
		}
	}
}

var pipelineCases = map[string]func(p pipeline){
	// b is the newest when it begins to wait, so only a check under the lock skips it.
	"deploys take turns, and an outdated one is skipped": func(p pipeline) {
		a, b, c := p.deploySlowly("a"), p.queue("b", 1), p.queue("c", 2)
		p.remove("a.slow")
		p.wantStatus(0, a, b, c)
		p.wantEvents("a upload", "a activate", "c upload", "c activate")
	},
	"an old build that comes last is skipped": func(p pipeline) {
		p.push("a")
		p.push("b")
		p.wantStatus(0, p.deploy("b"))
		p.wantStatus(0, p.deploy("a"))
		p.wantEvents("b upload", "b activate")
	},
	"a failed check fails the job": func(p pipeline) {
		p.push("a")
		p.sh("rm -rf origin")
		if p.exitStatus(p.deploy("a")) == 0 {
			p.Error("the job succeeds")
		}
		p.wantEvents()
	},
	"a cancelled waiter leaves the queue": func(p pipeline) {
		a := p.deploySlowly("a")
		p.cancelHard(p.queue("b", 1))
		p.awaitWaiters(0)
		p.remove("a.slow")
		p.wantStatus(0, a)
		p.wantEvents("a upload", "a activate")
	},
	"a cancelled deploy cleans up under the lock": cancelledScript,
	"the next deploy waits for a killed one": func(p pipeline) {
		a, b := p.deploySlowly("a"), p.queue("b", 1)
		p.cancelHard(a)
		if len(p.runner.cancel) == 1 { // the runner never kills
			p.remove("a.slow")
		}
		p.wantStatus(0, b)
		p.wantEvents("a upload", "b upload", "b activate")
	},
}

func cancelledScript(p pipeline) {
	a, b := p.deploySlowly("a"), p.queue("b", 1)
	p.runner.cancel[0](a.PID())
	p.await("the signal", func() bool { return p.signals("a") > 0 })
	time.Sleep(500 * time.Millisecond) // the step cleans up
	p.wantEvents("a upload")
	p.remove("a.slow")
	p.wantStatus(0, b)
	p.wantEvents("a upload", "b upload", "b activate")
}

// signals returns how many signals the steps of a job have handled.
func (p pipeline) signals(name string) int {
	text, _ := os.ReadFile(filepath.Join(p.dir, name+".signals")) // it is missing until the first one
	return bytes.Count(text, []byte("\n"))
}

// signalledAgain checks the guide's warning about GitHub and Jenkins.
func signalledAgain(p pipeline) {
	a := p.deploySlowly("a")
	p.runner.cancel[0](a.PID())
	p.await("the first signal", func() bool { return p.signals("a") > 0 })
	if len(p.runner.cancel) > 1 {
		p.runner.cancel[1](a.PID())
	}
	p.await("the second signal", func() bool { return p.signals("a") > 1 })
	if !p.info().Held {
		p.Error("the step cleans up without the lock")
	}
	p.remove("a.slow")
}

// waitedInVain checks the guide's rule for --wait, and its cure.
func waitedInVain(p pipeline) {
	a := p.deploySlowly("a")
	p.push("b")
	if status := p.sh("cd b; raftlock run -q --wait 1s production -- ./deploy.sh || echo $?"); !strings.HasSuffix(status, "75") {
		p.Errorf("the job that waits in vain says %q, want the status 75", status)
	}
	p.remove("a.slow")
	p.wantStatus(0, a, p.deploy("b"))
	p.wantEvents("a upload", "a activate", "b upload", "b activate")
}

// newestHasNoJob checks the guide's warning about commits that start no deploy.
func newestHasNoJob(p pipeline) {
	p.push("a")
	p.push("b")
	p.wantStatus(0, p.deploy("a"))
	p.wantEvents()
}

// failedPipe is for a script whose first step fails before a pipe.
func failedPipe(p pipeline) {
	p.push("a")
	p.wantStatus(1, p.deploy("a"))
	p.wantEvents()
}

func TestPipeline(t *testing.T) {
	needs.Programs(t, "git", "flock")
	page := runBy(t, "docs/pipeline.md", t.Name())
	if len(page) != 3 {
		t.Fatalf("the page has %d blocks for this test", len(page))
	}
	var jobs map[string]struct{ Script []string }
	if err := yaml.Unmarshal([]byte(page[2].text), &jobs); err != nil {
		t.Fatal(err)
	}
	lines := jobs["deploy"].Script
	t.Run("a deploy outlasts the wait", func(t *testing.T) { tryPipeline(t, gitlab(lines), page[0].text, waitedInVain) })
	t.Run("the newest commit has no job", func(t *testing.T) { tryPipeline(t, gitlab(lines), page[0].text, newestHasNoJob) })
	t.Run("a step fails before a pipe", func(t *testing.T) {
		tryPipeline(t, gitlab(lines), strings.Replace(page[0].text, "./upload.sh", "false | tee log", 1), failedPipe)
	})
	for name, runner := range map[string]ciRunner{
		"GitHub": github(page[1].text), "GitLab": gitlab(lines), "Jenkins": jenkins(lines[0]),
	} {
		t.Run(name, func(t *testing.T) {
			for what, check := range pipelineCases {
				t.Run(what, func(t *testing.T) { tryPipeline(t, runner, page[0].text, check) })
			}
			if name == "GitHub" || name == "Jenkins" {
				t.Run("a slow clean-up gets a second signal", func(t *testing.T) { tryPipeline(t, runner, page[0].text, signalledAgain) })
			}
		})
	}
}
