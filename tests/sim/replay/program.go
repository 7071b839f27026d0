package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/raftlock/raftlock/tests/helpers/mutant"
)

// program is the simulator, built so that each seed always gives the same run.
type program struct {
	dir  string // the directory of the program, and of the files that its runs write
	path string
	omit list // the faults that are left out
}

// build builds the program in dir. With the variable RAFTLOCK_MUTANT, a run can take out
// one of the program's safety rules. So the tests of this package, which need a
// failing seed, use the same program as everybody else.
func build(ctx context.Context, dir string) (program, error) {
	dir, err := filepath.Abs(dir)
	if err != nil {
		return program{}, err
	}
	goroot, err := findGo(ctx, dir)
	if err != nil {
		return program{}, fmt.Errorf("find Go's directory: %w", err)
	}
	// The underscore hides these Go files from "go vet ./...".
	overlay, err := writeOverlay(ctx, goroot, filepath.Join(dir, "_overlay"))
	if err != nil {
		return program{}, fmt.Errorf("change the Go runtime and the product: %w", err)
	}
	p := program{dir: dir, path: filepath.Join(dir, "sim.test")}
	cmd := exec.CommandContext(ctx, filepath.Join(goroot, "bin", "go"), "test", "-c", "-vet=off", "-trimpath", "-overlay", overlay,
		"-o", p.path, "github.com/raftlock/raftlock/tests/sim")
	// With cgo, the runtime would start one more thread.
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0", "GOROOT="+goroot, "GOTOOLCHAIN=local")
	cmd.Stdout, cmd.Stderr = os.Stderr, os.Stderr
	if err := cmd.Run(); err != nil {
		return program{}, fmt.Errorf("build the simulator: %w", err)
	}
	return p, nil
}

// outcome is the result of running one seed.
type outcome struct {
	seed   uint64
	omit   list
	failed bool
	output string
	dir    string // the directory with the following two files
	said   string // the path of the file with the output
	events string // the path of the file with all events
}

// run runs one seed, until it ends or ctx does. The arguments and the environment of the
// process influence the run, even by their length, because they are the first things on
// the heap. So they must not contain the path of a directory, which differs between
// machines.
func (p program) run(ctx context.Context, seed uint64) outcome {
	dir := filepath.Join(p.dir, strconv.FormatUint(seed, 10))
	if len(p.omit) > 0 {
		dir += "-without-" + p.omit.String()
	}
	o := outcome{seed: seed, omit: p.omit, dir: dir, said: filepath.Join(dir, "out"), events: filepath.Join(dir, "events")}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		o.failed, o.output = true, err.Error()
		return o
	}
	cmd := exec.CommandContext(ctx, p.path)
	cmd.Args = []string{"sim.test", "-test.run=^TestSeed$", "-test.timeout=5m"}
	cmd.Dir = dir
	cmd.Env = []string{
		fmt.Sprintf("RAFTLOCK_SEED=%d", seed),
		"RAFTLOCK_EVENTS=events",
		"RAFTLOCK_OMIT=" + p.omit.String(),
		mutant.Variable + "=" + os.Getenv(mutant.Variable),
		// The changes in patches.go work only with these settings. Without garbage
		// collection, a seed needs about 250 MB.
		"GOMAXPROCS=1", "GOGC=off", "GODEBUG=asyncpreemptoff=1", "TZ=UTC",
	}
	output, err := cmd.CombinedOutput()
	o.failed, o.output = err != nil, string(output)
	if err := os.WriteFile(o.said, output, 0o644); err != nil {
		o.said = err.Error()
	}
	return o
}

// tell prints what went wrong, which files have the details, and the command that repeats
// the run.
func (o outcome) tell(out io.Writer) {
	command := fmt.Sprintf("make replay SEED=%d", o.seed)
	if len(o.omit) > 0 {
		command += " OMIT=" + o.omit.String()
	}
	fmt.Fprintf(out, "seed %d failed: %s\n\thistory:     %s\n\tevery event: %s\n\tagain:       %s\n",
		o.seed, gist(o.output), o.said, o.events, command)
}

// forget removes the files of a run.
func (o outcome) forget() { _ = os.RemoveAll(o.dir) }

// gist returns the line of a test's output that says what went wrong. It is the first one
// that is not a heading.
func gist(output string) string {
	for line := range strings.Lines(output) {
		line = strings.TrimSpace(line)
		if line != "" && !strings.HasPrefix(line, "--- FAIL") && !strings.HasPrefix(line, "===") {
			return line
		}
	}
	return "it said nothing"
}

// list is a list of numbers, written as in "3,5,7".
type list []int

func (l list) String() string {
	var words []string
	for _, n := range l {
		words = append(words, strconv.Itoa(n))
	}
	return strings.Join(words, ",")
}

// Set adds the numbers in text. It makes a list usable as a flag.
func (l *list) Set(text string) error {
	for word := range strings.SplitSeq(text, ",") {
		n, err := strconv.Atoi(strings.TrimSpace(word))
		if err != nil {
			return err
		}
		*l = append(*l, n)
	}
	return nil
}
