package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/raftlock/raftlock/tests/helpers/mutant"
)

// triesMax is how often a test must pass before its mutant counts as a survivor, if the mutant asks for
// retries (mutant.Mutant.Retry).
const triesMax = 5

// A runner takes rules out and finds out whether their tests notice.
type runner struct {
	// root is the directory with the module's go.mod, module is the module's path, and mutants are
	// all that it has.
	root, module string
	mutants      []mutant.Mutant
	// dir is a directory of the module under test. Empty means the current directory.
	dir string
	// timeout is how long one run of one test may take.
	timeout time.Duration
	// jobs is how many tests run at a time.
	jobs    int
	verbose bool
	out     io.Writer
}

// A story is a pattern for the names of tests in one package. Several rules may have
// the same story.
type story struct{ pkg, test string }

// A binary is a package's tests, compiled with all mutants.
type binary struct {
	path string
	// dir is the package's directory. The tests run there, as with go test.
	dir string
}

// load reads the mutants of the module in dir.
func (r *runner) load(ctx context.Context) error {
	find := exec.CommandContext(ctx, "go", "list", "-m", "-f", "{{.Path}}\n{{.Dir}}")
	find.Dir, find.Stderr = r.dir, r.out
	found, err := find.Output()
	if err != nil {
		return fmt.Errorf("find the module: %w", err)
	}
	r.module, r.root, _ = strings.Cut(strings.TrimSpace(string(found)), "\n")
	r.mutants, err = mutant.Read(r.root)
	return err
}

// run tries the rules in their order, and reports whether the tests noticed all of
// them. It returns an error if it could not find that out.
func (r *runner) run(ctx context.Context, rules []mutant.Mutant) (bool, error) {
	scratch, err := os.MkdirTemp("", "mutants-")
	if err != nil {
		return false, err
	}
	defer os.RemoveAll(scratch)

	began := time.Now()
	binaries, err := r.compile(ctx, rules, scratch)
	if err != nil {
		return false, err
	}
	fmt.Fprintf(r.out, "%d packages compiled in %s\n", len(binaries), since(began))

	survivors := r.hunt(ctx, rules, binaries)
	fmt.Fprintf(r.out, "%d mutants, %d caught, %s\n", len(rules), len(rules)-len(survivors), since(began))
	if len(survivors) > 0 {
		// The last line repeats the survivors, because a long log is often read from its end.
		fmt.Fprintf(r.out, "survived: %s\n", strings.Join(survivors, ", "))
	}
	return len(survivors) == 0, ctx.Err()
}

func (r *runner) compile(ctx context.Context, rules []mutant.Mutant, scratch string) (map[string]binary, error) {
	files, err := mutant.Files(r.root, r.mutants)
	if err != nil {
		return nil, err
	}
	// Go's build cache knows these files by their path. So the next run compiles only what
	// has changed.
	overlay, err := mutant.WriteOverlay(filepath.Join(r.root, ".cache", "mutants"), files)
	if err != nil {
		return nil, err
	}
	binaries := make(map[string]binary)
	for _, rule := range rules {
		if _, ok := binaries[rule.Package]; !ok {
			binaries[rule.Package] = binary{dir: filepath.Join(r.root, rule.Package)}
		}
	}
	// One call compiles many packages at the same time, but names each binary after the last
	// element of the package's path. So packages with the same last element need several calls.
	for left := slices.Sorted(maps.Keys(binaries)); len(left) > 0; {
		folder, err := os.MkdirTemp(scratch, "")
		if err != nil {
			return nil, err
		}
		// Nobody debugs these binaries, and they link faster without debug information.
		args := []string{"test", "-c", "-vet=off", "-ldflags=-s -w", "-overlay", overlay, "-o", folder + "/"}
		names := make(map[string]bool)
		var later []string
		for _, pkg := range left {
			name := path.Base(path.Join(r.module, pkg)) + ".test"
			if names[name] {
				later = append(later, pkg)
				continue
			}
			names[name] = true
			b := binaries[pkg]
			b.path = filepath.Join(folder, name)
			binaries[pkg] = b
			args = append(args, "./"+pkg)
		}
		left = later
		build := exec.CommandContext(ctx, "go", args...)
		build.Dir, build.Stdout, build.Stderr = r.root, r.out, r.out
		if err := build.Run(); err != nil {
			return nil, fmt.Errorf("compile the tests: %w", err)
		}
	}
	return binaries, nil
}

// baseline returns a function for each story. It runs the story with all rules in, once. A story
// that does not pass cannot guard a rule.
func (r *runner) baseline(ctx context.Context, rules []mutant.Mutant, binaries map[string]binary) map[story]func() outcome {
	all := make(map[story]func() outcome)
	for _, rule := range rules {
		s := story{rule.Package, rule.Test}
		if all[s] == nil {
			all[s] = sync.OnceValue(func() outcome { return r.test(ctx, binaries[s.pkg], s.test, "") })
		}
	}
	return all
}

// hunt switches off each rule in turn, and returns the names of those that no test noticed.
func (r *runner) hunt(ctx context.Context, rules []mutant.Mutant, binaries map[string]binary) []string {
	whole := r.baseline(ctx, rules, binaries)
	width := 0
	for _, rule := range rules {
		width = max(width, len(rule.Name))
	}
	var survivors []string
	r.each(len(rules), func(i int) outcome {
		if whole[story{rules[i].Package, rules[i].Test}]().verdict != passed {
			return outcome{verdict: notRun}
		}
		o := r.test(ctx, binaries[rules[i].Package], rules[i].Test, rules[i].Name)
		for try := 1; try < triesMax && rules[i].Retry != "" && o.verdict == passed; try++ {
			o = r.test(ctx, binaries[rules[i].Package], rules[i].Test, rules[i].Name)
		}
		return o
	}, func(i int, o outcome) {
		rule := rules[i]
		if o := whole[story{rule.Package, rule.Test}](); o.verdict != passed {
			fmt.Fprintf(r.out, "BROKEN    %s %s: %s with every rule in\n%s", rule.Package, rule.Test, o.verdict, indent(o.output))
		}
		word, detail := "SURVIVED ", fmt.Sprintf("%s %s: %s", rule.Package, rule.Test, o.verdict)
		if o.verdict == failed || o.verdict == hung {
			word, detail = "caught   ", "by "+cmp.Or(o.by, rule.Test)
			if o.verdict == hung {
				detail += " (hung)"
			}
		} else {
			survivors = append(survivors, rule.Name)
		}
		fmt.Fprintf(r.out, "%s %-*s %7s  %s\n", word, width, rule.Name, o.took.Round(10*time.Millisecond), detail)
		if r.verbose {
			fmt.Fprint(r.out, indent(o.output))
		}
	})
	return survivors
}

// each calls work for every number from 0 to n-1, on as many goroutines as there are
// jobs. It calls tell with the outcomes in rising order, on the caller's goroutine. It
// returns when all calls have returned.
func (r *runner) each(n int, work func(int) outcome, tell func(int, outcome)) {
	outcomes := make([]chan outcome, n)
	indexes := make(chan int, n)
	for i := range n {
		outcomes[i] = make(chan outcome, 1)
		indexes <- i
	}
	close(indexes)

	var workers sync.WaitGroup
	for range r.jobs {
		workers.Go(func() {
			for i := range indexes {
				outcomes[i] <- work(i)
			}
		})
	}
	for i, c := range outcomes {
		tell(i, <-c)
	}
	workers.Wait()
}

func since(t time.Time) time.Duration { return time.Since(t).Round(100 * time.Millisecond) }

// indent indents what a test printed, so that it looks different from the output of
// this command.
func indent(text string) string {
	if text == "" {
		return ""
	}
	return "    " + strings.ReplaceAll(strings.TrimSuffix(text, "\n"), "\n", "\n    ") + "\n"
}
