package clients

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/raftlock/raftlock/tests/helpers/devagent"
	"github.com/raftlock/raftlock/tests/helpers/needs"
)

// A task is a section of a guide between the installation and the links.
type task struct {
	heading string
	follow  func(reader, section)
}

// tasks are those that every guide has.
var tasks = []task{
	{"Take a lock", takeLock},
	{"Fence a write", fenceWrite},
	{"Handle a lost lock", loseLock},
	{"Elect a leader", electLeader},
	{"Shut down", shutDown},
	{"Test", runTest},
}

func TestGoGuide(t *testing.T) {
	followGuide(t, language{
		client: "go",
		env:    []string{"GOWORK=off", "GOFLAGS=" + os.Getenv("GOFLAGS") + " -trimpath -vet=off -ldflags=-w"},
		edits:  []string{"lib/pq", "lib/pq@v1.12.3"},
		pauses: goPauses,
	})
}

// lineBuffering makes Python write whole lines to stdout, as it does to stderr. With PYTHONUNBUFFERED it writes
// a text and its newline separately, and a warning from another thread can come between them.
const lineBuffering = "import sys\nsys.stdout.reconfigure(line_buffering=True)\n"

func TestPythonGuide(t *testing.T) {
	python, _ := devagent.Python(t, root)
	site := t.TempDir()
	must(t, os.WriteFile(filepath.Join(site, "sitecustomize.py"), []byte(lineBuffering), 0o644))
	followGuide(t, language{
		client: "python",
		env: []string{
			"PYTHONUNBUFFERED=", "PYTHONPATH=" + site, "PYTHONDONTWRITEBYTECODE=", "PYTHONPYCACHEPREFIX=",
			"PIP_DISABLE_PIP_VERSION_CHECK=1", "PIP_CONSTRAINT=../raftlock/sdk/python/requirements/dev.txt",
		},
		edits:    []string{"python3", python, "pip install flask", "pip install --no-compile flask==3.1.3", "pip install", "pip install --no-compile", "psycopg", "psycopg==3.3.11"},
		pauses:   pythonPauses,
		mistakes: pythonPostgresMistakes,
	}, task{"Stop a thread that waits for a lock", stopThread})
}

func TestNodeGuide(t *testing.T) {
	needsNode(t)
	followGuide(t, language{
		client:   "node",
		env:      []string{"npm_config_audit=false", "npm_config_update_notifier=false"},
		edits:    []string{"npm pack", "true", "install pg", "install pg@8.23.1"},
		mistakes: nodePostgresMistakes,
	})
}

func TestJavaGuide(t *testing.T) {
	needsMaven(t)
	const quickStart = "-XX:TieredStopAtLevel=1"
	followGuide(t, language{
		client: "java",
		env:    []string{"MAVEN_OPTS=" + os.Getenv("MAVEN_OPTS") + " " + quickStart + " -Dmaven.repo.local=" + filepath.Join(root, ".bin", "maven")},
		edits: []string{
			"mvn -f ../raftlock/sdk/java install -DskipTests", "",
			"java -cp", "java " + noPerfData + " " + quickStart + " -cp",
			"javac", "javac -J" + quickStart,
		},
		sigtermStatus: 128 + int(syscall.SIGTERM),
	})
}

func followGuide(t *testing.T, l language, more ...task) {
	needs.Long(t)
	r := newReader(t, l)
	install := readSection(t, guide(l.client), "Install").all(block("sh"))
	r.terminal(install[0]).exits(0)
	r.profile = strings.Join(install[1:], "")
	for _, task := range slices.Concat(tasks, more) {
		t.Run(task.heading, func(t *testing.T) {
			r.t = t
			task.follow(r, readSection(t, guide(l.client), task.heading))
		})
	}
}

func takeLock(r reader, s section) {
	e := r.save(s)
	lock, before := r.hold("report")
	p := r.startWaiting(e, "report")
	must(r.t, lock.Unlock(r.t.Context()))
	p.exits(0, e.output...)
	if _, after := r.hold("report"); p.token() <= before || after <= p.token() {
		r.t.Errorf("the program had token %d, want one between %d and %d", p.token(), before, after)
	}
}

func loseLock(r reader, s section) {
	e := r.save(s)
	p := r.start(e)
	if token, held := p.token(), r.get("import"); held.Token != token {
		r.t.Fatalf("the program has token %d, but the lock is %+v", token, held)
	}
	p.Signal(syscall.SIGSTOP)
	r.hold("import")
	before := len(p.Log())
	p.Signal(syscall.SIGCONT)
	p.exits(1, e.output...)
	// The pause may have come between the check of the token and its step.
	if late := p.Log()[before:]; strings.Count(late, "importing") > 1 {
		r.t.Errorf("the program went on after its lock was lost:\n%s", late)
	}
}

// failOnce makes the first step of each guide's leader fail.
var failOnce = strings.NewReplacer(
	"func step(term *raftlock.Lock) error {", `var failed bool
func step(term *raftlock.Lock) error { if !failed { failed = true; return fmt.Errorf("a step failed") }`,
	"def lead(", "def fail(errors=[OSError('a step failed')]):\n    if errors: raise errors.pop()\ndef lead(",
	`print("leading`, `fail(); print("leading`,
	"console.log(", "if (!globalThis.failed) throw globalThis.failed = new Error('a step failed'); console.log(",
	"System.out.println(",
	`if (System.setProperty("failed", "") == null) throw new RuntimeException("a step failed"); System.out.println(`,
)

func electLeader(r reader, s section) {
	e := r.save(s)
	first := r.start(e)
	first.prints(e.output...)
	// The second copy's steps take an hour, so it can begin another term only if a step ends with its term.
	slow := strings.NewReplacer("time.Second", "time.Hour", "wait(1)", "wait(3600)", "sleep(1000", "sleep(3600000").Replace(e.source)
	if slow == e.source {
		r.t.Fatalf("the example has no step of one second:\n%s", e.source)
	}
	r.write(e.file, failOnce.Replace(slow))
	second := r.startWaiting(e, "planner")
	first.Kill()
	second.prints(e.output...)
	if !strings.Contains(second.Log(), "a step failed") {
		r.t.Errorf("the second leader did not report its failed step:\n%s", second.Log())
	}
	if second.token() <= first.token() {
		r.t.Errorf("the second leader has token %d, want more than %d", second.token(), first.token())
	}
	if leader := r.get("planner"); leader.Token != second.token() || leader.Metadata["value"] != "10.0.0.7:8080" {
		r.t.Errorf("others see %+v, want the second leader's token and address", leader)
	}
	r.run(filepath.Join(bin, "raftlock"), "admin", "force-release", "planner")
	second.prints(slices.Repeat(e.output, 2)...)
}

// A client gives out a token only while it holds the lock, so the leader's last line shows that it still did.
func shutDown(r reader, s section) {
	e := r.save(s)
	leader := r.start(e)
	leader.prints(e.output[0])
	term := r.get("service").Token

	candidate := r.startWaiting(e, "service")
	candidate.Signal(syscall.SIGTERM)
	candidate.exits(r.sigtermStatus, `\A\z`)

	leader.Signal(syscall.SIGTERM)
	leader.exits(r.sigtermStatus, `\A`+strings.Join(e.output, "")+`\z`)
	if leader.token() != term {
		r.t.Errorf("the leader saved its state with token %d, want %d", leader.token(), term)
	}
	r.hold("service")
}

func stopThread(r reader, s section) {
	const name = "partition-7"
	e := r.save(s)
	start := func() (p program, pressEnter func()) {
		cmd := r.shell("exec " + e.command)
		keyboard, err := cmd.StdinPipe()
		must(r.t, err)
		return startProgram(r.t, cmd), func() {
			_, err := keyboard.Write([]byte("\n"))
			must(r.t, err)
		}
	}
	holder, stopHolder := start()
	first := holder.token()

	waiter, stopWaiter := start()
	waiter.await("a wait for "+name, func() bool { return r.get(name).Waiters == 1 })
	stopWaiter()
	waiter.exits(0, `\Astopped\n\z`)

	r.run(filepath.Join(bin, "raftlock"), "admin", "force-release", name)
	holder.await("work with a new token", func() bool {
		token := r.get(name).Token
		return token > first && strings.Contains(holder.Log(), fmt.Sprintf("token %d\n", token))
	})
	stopHolder()
	holder.exits(0, e.output...)
	r.hold(name)
}

func runTest(r reader, s section) {
	e := r.save(s)
	r.start(e).exits(0, e.output...)
}

func TestWorkThatHangs(t *testing.T) {
	python, env := devagent.Python(t, root)
	r := newReader(t, language{env: append(env, "PYTHON="+python)})
	r.write("hangs.py", readSection(t, "docs/work.md", "A holder that hangs").code("python"))
	p := r.terminal(`"$PYTHON" -u hangs.py`)
	p.prints("finished step 2", "maximum time")
	r.hold("planner")
	select {
	case <-p.Done():
		t.Errorf("the lock is free only because the program has exited:\n%s", p.Log())
	default:
	}
}
