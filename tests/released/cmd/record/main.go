// Command record adds a release to tests/released: its source, chart, public names and data that it has stored.
// Of the release before it, only the data stays. The argument is the release's commit. "make record-release"
// runs it in the module's directory.
//
// It needs git, tar, a JDK, Maven, and in RAFTLOCK_PYTHON a Python with the SDK's dependencies. It starts
// no goroutine.
package main

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/raftlock/raftlock/tests/released"
)

const root = "."

// sources are what the programs and the Go and Python clients are built from.
var sources = strings.Fields(`agent api cmd consensus fsm gossip internal sdk/go sdk/python/src uds go.mod go.sum
	:!*_test.go :!*/testdata/*`)

func main() {
	if len(os.Args) != 2 {
		fmt.Fprintln(os.Stderr, "usage: make record-release COMMIT=v1.2.3")
		os.Exit(2)
	}
	if err := record(os.Args[1]); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func record(revision string) error {
	r, err := identify(revision)
	if err != nil {
		return err
	}
	if err := add(r); err != nil {
		return err
	}
	replaced := released.Previous() // the table was embedded before r was added
	if err := keepOnlyData(replaced, r); err != nil {
		return fmt.Errorf("%s is recorded, but more than the data of %s is left: %w", r.Version, replaced.Version, err)
	}
	fmt.Printf("Recorded %s in %s. Of %s, only the data is left.\n", r.Version, r.Dir(root), replaced.Version)
	return nil
}

// keepOnlyData hands the old release's programs on to the next one, and deletes the rest of what is not data.
func keepOnlyData(old, next released.Release) error {
	return errors.Join(
		os.Rename(old.NodeDir(root), next.NodeDir(root)),
		os.Remove(old.ListingFile(root)), os.Remove(old.SourceFile(root)), os.Remove(old.ChartFile(root)),
	)
}

// add changes nothing if it fails.
func add(r released.Release) (err error) {
	if err := os.Mkdir(r.Dir(root), 0o755); err != nil {
		return err
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, os.RemoveAll(r.Dir(root)))
		}
	}()
	archive := append([]string{"archive", "--format=tar.gz", "-9", "--output", r.SourceFile(root), r.Commit, "--"}, sources...)
	if _, err := run("git", archive...); err != nil {
		return err
	}
	if _, err := run("git", "archive", "--format=tar.gz", "-9", "--prefix=raftlock/", "--output", r.ChartFile(root), r.Commit+":deploy/helm/raftlock"); err != nil {
		return err
	}
	if err := recordAPI(r); err != nil {
		return fmt.Errorf("list the API: %w", err)
	}
	if err := recordData(r); err != nil {
		return fmt.Errorf("store data: %w", err)
	}
	table, err := os.OpenFile(filepath.Join(root, "tests", "released", "releases.txt"), os.O_WRONLY|os.O_APPEND, 0)
	if err != nil {
		return err
	}
	_, err = fmt.Fprintln(table, r.Version, r.Commit)
	return errors.Join(err, table.Close())
}

// identify returns the release that a revision is, according to its changelog.
func identify(revision string) (released.Release, error) {
	commit, err := run("git", "rev-parse", "--verify", "--short=8", "--end-of-options", revision+"^{commit}")
	if err != nil {
		return released.Release{}, fmt.Errorf("%q is no commit of this repository: %w", revision, err)
	}
	changelog, err := run("git", "show", commit+":CHANGELOG.md")
	if err != nil {
		return released.Release{}, err
	}
	heading := regexp.MustCompile(`(?m)^## (\S+)`).FindStringSubmatch(changelog)
	if heading == nil {
		return released.Release{}, fmt.Errorf("the changelog of %s names no version", commit)
	}
	for _, known := range released.All() {
		if known.Version == heading[1] {
			return released.Release{}, fmt.Errorf("%s has version %s, which is already recorded as commit %s", commit, known.Version, known.Commit)
		}
	}
	return released.Release{Version: heading[1], Commit: commit}, nil
}

func recordAPI(r released.Release) error {
	tree, err := os.MkdirTemp("", "release")
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(tree) }()
	repository, err := filepath.Abs(filepath.Join(root, ".bin", "maven"))
	if err != nil {
		return err
	}
	if _, err := run("bash", "-o", "pipefail", "-c", `git archive "$0" | tar -x -C "$1"`, r.Commit, tree); err != nil {
		return err
	}
	if _, err := run("mvn", "--batch-mode", "--quiet", "-Dmaven.repo.local="+repository, "--file", filepath.Join(tree, "sdk", "java"), "compile"); err != nil {
		return err
	}
	listing, err := released.Listing(tree, cmp.Or(os.Getenv("RAFTLOCK_PYTHON"), "python3"))
	if err != nil {
		return err
	}
	return os.WriteFile(r.ListingFile(root), []byte(listing), 0o644)
}

// run returns what a program has printed.
func run(program string, args ...string) (string, error) {
	cmd := exec.Command(program, args...)
	var stderr strings.Builder
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("%s: %w\n%s%s", cmd, err, out, &stderr)
	}
	return strings.TrimSpace(string(out)), nil
}
