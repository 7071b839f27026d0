// Command repeat runs the Go tests that are new or changed since a commit many times, to find
// those that fail by chance. Virtual time fixes the clock, but not the order of goroutines.
//
// A test counts as changed if the text of its own function has changed, committed or not. It is on
// virtual time if it uses testing/synctest or the simulator, itself or through functions of its
// package. The command must run in the repository's top directory. It exits with 1 if a test fails.
package main

import (
	"flag"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path"
	"slices"
	"strconv"
	"strings"
)

func main() {
	base := flag.String("base", "main", "repeat the tests that have changed since this `commit`")
	virtual := flag.Int("virtual", 300, "how often to run a test on virtual time") // finds a failure of 2% almost surely
	other := flag.Int("other", 20, "how often to run any other test")
	flag.Parse()

	changed, err := changedTests(*base)
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(2)
	}
	if len(changed) == 0 {
		fmt.Printf("No Go test is new or changed since %s.\n", *base)
	}
	status := 0
	for _, dir := range slices.Sorted(maps.Keys(changed)) {
		onVirtualTime, others, err := byClock(dir, changed[dir])
		if err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(2)
		}
		if !repeat(dir, onVirtualTime, *virtual) {
			status = 1
		}
		if !repeat(dir, others, *other) {
			status = 1
		}
	}
	os.Exit(status)
}

// changedTests returns the names of the new and changed tests, by their directory.
func changedTests(base string) (map[string][]string, error) {
	fork, err := git("merge-base", base, "HEAD")
	if err != nil {
		return nil, err
	}
	fork = strings.TrimSpace(fork)
	edited, err := git("diff", "--name-only", "--no-renames", "--diff-filter=d", fork, "--", "*_test.go")
	if err != nil {
		return nil, err
	}
	added, err := git("ls-files", "--others", "--exclude-standard", "--", "*_test.go")
	if err != nil {
		return nil, err
	}
	changed := make(map[string][]string)
	for file := range strings.FieldsSeq(edited + added) {
		now, err := os.ReadFile(file)
		if err != nil {
			return nil, err
		}
		before, _ := git("show", fork+":"+file) // empty for a new file
		names, err := differing(before, string(now))
		if err != nil {
			return nil, fmt.Errorf("%s: %w", file, err)
		}
		if dir := path.Dir(file); len(names) > 0 {
			changed[dir] = append(changed[dir], names...)
		}
	}
	return changed, nil
}

func git(args ...string) (string, error) {
	var said strings.Builder
	cmd := exec.Command("git", args...)
	cmd.Stderr = &said
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("git %s: %w: %s", strings.Join(args, " "), err, strings.TrimSpace(said.String()))
	}
	return string(out), nil
}

// repeat runs tests of the package in dir, and reports whether they passed each time.
func repeat(dir string, tests []string, times int) bool {
	if len(tests) == 0 {
		return true
	}
	fmt.Printf("%s, %d times: %s\n", dir, times, strings.Join(tests, " "))
	cmd := exec.Command("go", "test", "-vet=off", "-failfast", "-timeout=0", "-count="+strconv.Itoa(times), "-run=^("+strings.Join(tests, "|")+")$")
	cmd.Dir, cmd.Stdout, cmd.Stderr = dir, os.Stdout, os.Stderr
	return cmd.Run() == nil
}
