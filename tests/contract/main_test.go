package contract

import (
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/raftlock/raftlock/tests/helpers/devagent"
	"github.com/raftlock/raftlock/tests/helpers/needs"
	"github.com/raftlock/raftlock/tests/released"
)

var (
	bin     string
	root, _ = filepath.Abs("../..")
)

func TestMain(m *testing.M) {
	switch os.Getenv(goWorkerVariable) {
	case "worker":
		goWorker(os.Args[1:])
	case "waiter":
		goWaiter(fromMillis(os.Args[1]))
	case "run-waiter":
		runWaiter(fromMillis(os.Args[1]))
	default:
		needs.SlowPackage(m)
		os.Exit(devagent.Main(m, root, &bin))
	}
}

// program is how to start a worker.
type program struct {
	args []string
	env  []string // added to the test's environment

	release released.Release // whose client it uses; zero for today's
}

// kind is a kind of managed work, or another way to hold a lock.
type kind struct {
	name  string
	loop  bool     // it is an election: it campaigns again after each term
	tries bool     // it does not wait for the lock, nor long for an agent
	deaf  bool     // its work cannot be told
	lacks []string // what it does not have: stop, resign, release, close, extend, maximum (a maximum time)

	ownTTL     bool // its TTL follows from its maximum time, so it always gets one
	oneSession bool // it needs a session before it is called, and ends with that session
	closeWaits bool // close cannot tell that the work itself calls it

	holds holding // how work that is not managed holds its lock
}

type holding int

const (
	managed holding = iota
	withHandle
	inBlock // the client knows that a block will release the lock
)

func (k kind) has(command string) bool { return !slices.Contains(k.lacks, command) }

// slots limits the scenarios that run at once. They mostly wait, so they are not bound by -parallel.
var slots = make(chan struct{}, 12)

// check runs all scenarios that apply to these kinds.
func check(t *testing.T, p program, kinds ...kind) {
	tests := map[string]func(*testing.T){}
	for _, k := range kinds {
		for _, s := range scenarios {
			if s.isFor(k) {
				tests[k.name+"/"+s.name] = func(t *testing.T) { s.story(&trial{T: t, program: p, kind: k}) }
			}
		}
	}
	runAll(t, p, tests)
}

// checkWaits runs the scenarios for waits. Each group of calls has its own waiter, which makes them all at once.
func checkWaits(t *testing.T, p program, outcomes table, groups ...calls) {
	outcomes.validate(t, groups)
	tests := map[string]func(*testing.T){}
	for _, c := range groups {
		for name, story := range waitScenarios {
			if c.takePart(name) {
				tests[path.Join(c.group, name)] = func(t *testing.T) {
					story(&waitTrial{trial: &trial{T: t, program: p}, scenario: name, calls: c, table: outcomes})
				}
			}
		}
	}
	runAll(t, p, tests)
}

func runAll(t *testing.T, p program, tests map[string]func(*testing.T)) {
	if r, ok := released.Compared(t); ok {
		if p.release != r {
			t.Fatalf("RAFTLOCK_COMPARE is set, but only TestGoWaits, TestPythonWaits and TestRunWaits can run %s: choose them with -run", r.Version)
		}
		bin = r.Programs(t, root) // no scenario runs before t.Parallel has returned
	}
	t.Parallel()
	must(t, os.Setenv("RAFTLOCK_SIDECAR", filepath.Join(bin, "raftlock-sidecar")))
	var running sync.WaitGroup
	for name, test := range tests {
		running.Go(func() {
			slots <- struct{}{}
			defer func() { <-slots }()
			t.Run(name, test)
		})
	}
	running.Wait()
}

func TestPageHasTheRowsOfTheScenarios(t *testing.T) {
	page, err := os.ReadFile(filepath.Join(root, "docs", "work.md"))
	must(t, err)
	table := regexp.MustCompile(`(?s)## The contract\n\n.*?--- \|\n(.*?)\n\n`).FindSubmatch(page)
	if table == nil {
		t.Fatal("the page has no contract")
	}
	var written, tested []row
	for line := range strings.Lines(string(table[1])) {
		cells := strings.Split(line, "|")
		_, quoted, _ := strings.Cut(cells[3], "`")
		warning, _, _ := strings.Cut(quoted, "`")
		written = append(written, row{strings.TrimSpace(cells[1]), warning})
	}
	for _, s := range scenarios {
		if s.row != (row{}) && !slices.Contains(tested, s.row) {
			tested = append(tested, s.row)
		}
	}
	if !slices.Equal(written, tested) {
		t.Errorf("the page has the rows\n%q\nand the scenarios have\n%q", written, tested)
	}
}
