package cli

import (
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/raftlock/raftlock/tests/helpers/fakeagent"
	"github.com/raftlock/raftlock/tests/helpers/needs"
	"github.com/raftlock/raftlock/tests/released"
)

// ownStops are the stops that raftlock run begins itself.
var ownStops = []string{"revoked", "not renewed", "hold-at-most"}

// stopTable has today's results, without and with --single-child. A result has three parts:
//
//   - the signals that the job's tool got; "late" means after the time for leftovers
//   - whether the output of its clean-up was saved or cut
//   - the exit status, as a shell shows it
//
// make passes SIGTERM on at once, so the kernel may merge it with another one.
var stopTable = []struct {
	shape              string
	stops              []string
	plain, singleChild string
}{
	{"direct", []string{"TERM"}, "TERM, saved, 0", "TERM, saved, 0"},
	{"direct", []string{"TERM to group"}, "TERM, saved, 0", "TERM, saved, 0"},
	{"direct", []string{"Ctrl-C"}, "INT, saved, 0", "INT, saved, 0"},
	{"direct", ownStops, "TERM, saved, 76", "TERM, saved, 76"},
	{"direct", []string{"KILL"}, "none, cut, 137", "none, cut, 137"},
	{"direct", []string{"TERM to a suspended waiter"}, "not started, 143", "not started, 143"},

	{"shell", []string{"TERM"}, "TERM, saved, 143", "TERM late, saved, 143"},
	{"shell", []string{"TERM to group"}, "TERM, saved, 143", "TERM, saved, 143"},
	{"shell", []string{"Ctrl-C"}, "INT, saved, 130", "INT, saved, 130"},
	{"shell", ownStops, "TERM, saved, 76", "TERM, saved, 76"},
	{"shell", []string{"KILL"}, "none, cut, 137", "none, cut, 137"},

	{"wrapper waits", []string{"TERM"}, "TERM TERM, saved, 0", "TERM, saved, 0"},
	{"wrapper waits", []string{"TERM to group"}, "TERM TERM, saved, 0", "TERM TERM, saved, 0"},
	{"wrapper waits", []string{"Ctrl-C"}, "INT TERM, saved, 0", "INT TERM, saved, 0"},
	{"wrapper waits", ownStops, "TERM TERM, saved, 76", "TERM, saved, 76"},
	{"wrapper waits", []string{"KILL"}, "none, cut, 137", "none, cut, 137"},

	{"wrapper exits", []string{"TERM"}, "TERM TERM, saved, 0", "TERM, saved, 0"},
	{"wrapper exits", []string{"TERM to group"}, "TERM TERM, saved, 0", "TERM TERM, saved, 0"},
	{"wrapper exits", []string{"Ctrl-C"}, "INT TERM, saved, 0", "INT TERM, saved, 0"},
	{"wrapper exits", ownStops, "TERM TERM, saved, 76", "TERM TERM, saved, 76"},
	{"wrapper exits", []string{"KILL"}, "none, cut, 137", "none, cut, 137"},

	{"make", []string{"TERM"}, "TERM, saved, 143 or TERM TERM, saved, 143", "TERM, saved, 143"},
	{"make", []string{"TERM to group"}, "TERM, saved, 143 or TERM TERM, saved, 143", "TERM, saved, 143 or TERM TERM, saved, 143"},
	{"make", []string{"Ctrl-C"}, "INT, saved, 130", "INT, saved, 130"},
	{"make", ownStops, "TERM, saved, 76 or TERM TERM, saved, 76", "TERM, saved, 76"},
	{"make", []string{"KILL"}, "none, cut, 137", "none, cut, 137"},

	{"npm", []string{"TERM"}, "TERM, saved, 143", "TERM late, saved, 143"},
	{"npm", []string{"TERM to group"}, "TERM, saved, 143", "TERM, saved, 143"},
	{"npm", []string{"Ctrl-C"}, "INT, saved, 130", "INT, saved, 130"},
	{"npm", ownStops, "TERM, saved, 76", "TERM, saved, 76"},
	{"npm", []string{"KILL"}, "none, cut, 137", "none, cut, 137"},

	{"filter", []string{"TERM"}, "TERM, cut, 141", "TERM, saved, 0"},
	{"filter", []string{"TERM to group"}, "TERM, cut, 141", "TERM, cut, 141"},
	{"filter", []string{"Ctrl-C"}, "INT, cut, 130", "INT, cut, 130"},
	{"filter", ownStops, "TERM, cut, 76", "TERM, cut, 76"},
	{"filter", []string{"KILL"}, "none, cut, 137", "none, cut, 137"},
}

// TestStops runs the table with this tree's raftlock, or with that of the release in RAFTLOCK_COMPARE.
func TestStops(t *testing.T) {
	needs.Also(t, "upgrade")
	needs.Long(t) // and not parallel, because it runs its own cells side by side
	raftlock := testProgram(t)
	if release, compared := released.Compared(t); compared {
		root, err := filepath.Abs("../../..")
		if err != nil {
			t.Fatal(err)
		}
		raftlock = filepath.Join(release.Programs(t, root), "raftlock")
	}
	// Only a cell's start needs the CPU, so the next cell begins when that is over.
	var cells sync.WaitGroup
	defer cells.Wait()
	for cell, want := range expectedStops() {
		next := make(chan struct{})
		started := sync.OnceFunc(func() { close(next) })
		cells.Go(func() {
			defer started()
			t.Run(cell.String(), func(t *testing.T) {
				needs.Programs(t, shapes[cell.shape][0])
				if got := cell.run(t, raftlock, started); !slices.Contains(strings.Split(want, " or "), got) {
					t.Errorf("%v: got %q, want %q", cell, got, want)
				}
			})
		})
		<-next
	}
}

// expectedStops returns the result of each cell of the table.
func expectedStops() map[stopCell]string {
	results := map[stopCell]string{}
	for _, row := range stopTable {
		for _, stop := range row.stops {
			results[stopCell{shape: row.shape, stop: stop}] = row.plain
			results[stopCell{shape: row.shape, stop: stop, singleChild: true}] = row.singleChild
		}
	}
	return results
}

// counter is a worker that prints a line for each SIGTERM, and runs on until it is killed.
const counter = `trap 'echo TERM' TERM; echo ready; while :; do sleep 0.005 & wait; done`

// A stopper is a way to stop a job.
type stopper func(*testing.T, *fakeagent.Agent, *program)

func termToRunner(_ *testing.T, _ *fakeagent.Agent, p *program) { p.signal(syscall.SIGTERM) }

func termToGroup(t *testing.T, _ *fakeagent.Agent, p *program) {
	time.Sleep(100 * time.Millisecond) // a process that has only just started counts as having missed the signal
	send(t, -p.cmd.Process.Pid, syscall.SIGTERM)
}

func forceRelease(_ *testing.T, a *fakeagent.Agent, _ *program) { a.Revoke("a") }

// startInGroup starts raftlock run in a process group of its own, and waits until its job is ready.
func startInGroup(t *testing.T, socket string, args ...string) *program {
	t.Helper()
	p := prepare(t, []string{inPath(t)}, append([]string{"--socket", socket, "run", "--stop-timeout", "1s"}, args...)...)
	p.cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	p.begin()
	if got := p.line(); got != "ready" {
		t.Fatalf("the job says %q", got)
	}
	return p
}

// A launcher passes SIGTERM on, as make does. With --single-child, its child gets only that one.
func TestLauncherIsStoppedOnce(t *testing.T) {
	needs.Slow(t)
	t.Parallel()
	// The launcher reports the signal instead of passing it on, and stays until it is killed.
	const launcher = `trap 'echo launcher' TERM; sh -c "$0" & while :; do sleep 0.005 & wait $!; done`
	a, socket := startAgent(t)
	p := startInGroup(t, socket, "--ttl", "4s", "--single-child", "a", "--", "sh", "-c", launcher, counter)
	a.Revoke("a")
	p.printsOnly("launcher\n")
	p.exits(76)
	p.says("was killed")
}

// With --single-child, what a revoked command leaves behind gets SIGTERM as soon as the command has ended.
func TestOthersAreStoppedAfterTheSingleChild(t *testing.T) {
	t.Parallel()
	const worker = `trap 'echo worker; exit' TERM; echo ready; while :; do sleep 0.005 & wait; done`
	const master = `trap 'sleep 0.1; echo master; exit 0' TERM; sh -c "$0" & wait`
	a, socket := startAgent(t)
	// Leftovers are given more time than this test waits.
	p := startInGroup(t, socket, "--ttl", "1h", "--stop-timeout", "10m", "--single-child", "a", "--", "sh", "-c", master, worker)
	a.Revoke("a")
	p.printsOnly("master\nworker\n")
}

// A process that outlives the command is killed in the end, and gets no second SIGTERM before that.
func TestLeftoverGetsOneSIGTERM(t *testing.T) {
	needs.Slow(t)
	t.Parallel()
	const plain = `sh -c "$0" & wait`
	for _, c := range []struct {
		name, script string
		flags        []string
		stop         stopper
	}{
		{"TERM", plain, nil, termToRunner},
		{"TERM to the group", plain, nil, termToGroup},
		{"single child, TERM", plain, []string{"--single-child"}, termToRunner},
		{"single child, TERM to the group", plain, []string{"--single-child"}, termToGroup},
		{"single child, force-release", plain, []string{"--single-child"}, forceRelease},
		{"in another session", `setsid sh -c "$0" & wait`, nil, termToRunner},
		{"in another run", `raftlock run b -- sh -c "$0" & wait`, nil, termToRunner},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			a, socket := startAgent(t)
			p := startInGroup(t, socket, append(c.flags, "a", "--", "sh", "-c", c.script, counter)...)
			c.stop(t, a, p)
			if got := p.rest(); strings.TrimSpace(got) != "TERM" {
				t.Errorf("the leftover got %q", got)
			}
		})
	}
}
