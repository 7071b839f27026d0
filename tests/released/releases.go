package released

import (
	_ "embed"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/raftlock/raftlock/tests/needs"
)

// A Release is a released version, such as 0.6.0, and its commit.
type Release struct{ Version, Commit string }

//go:embed releases.txt
var table string

// All returns the releases, the oldest first.
func All() (all []Release) {
	for line := range strings.Lines(table) {
		version, commit, _ := strings.Cut(strings.TrimSpace(line), " ")
		all = append(all, Release{version, commit})
	}
	return all
}

// Previous returns the newest release.
func Previous() Release {
	all := All()
	return all[len(all)-1]
}

// Find returns the release of a version.
func Find(version string) (Release, error) {
	for _, r := range All() {
		if r.Version == version {
			return r, nil
		}
	}
	return Release{}, fmt.Errorf("%q is no release: see tests/released/releases.txt", version)
}

// InUse returns the releases that this run of the tests may compile, the oldest first.
func InUse() []Release {
	if os.Getenv("RAFTLOCK_RELEASES") == "all" {
		return All()
	}
	return []Release{Previous()}
}

// Since returns the releases in use from a version on, for a test that works with each of them.
func Since(t testing.TB, version string) []Release {
	t.Helper()
	later := All()[slices.Index(All(), forTest(t, version)):]
	return slices.DeleteFunc(later, func(r Release) bool { return !slices.Contains(InUse(), r) })
}

// Only returns the one release with which a test works. It skips the test unless that is in use.
func Only(t testing.TB, version string) Release {
	t.Helper()
	r := forTest(t, version)
	if !slices.Contains(InUse(), r) {
		needs.ReleaseCheck(t)
	}
	return r
}

// Compared returns the release that RAFTLOCK_COMPARE names, if any. The tables of behaviour then run that
// release instead of this tree, and fail for each cell that differs without a reason.
func Compared(t testing.TB) (r Release, ok bool) {
	t.Helper()
	const oldest = "0.6.0"
	version := os.Getenv("RAFTLOCK_COMPARE")
	if version == "" {
		return Release{}, false
	}
	all := All()
	for _, r := range all[slices.IndexFunc(all, func(r Release) bool { return r.Version == oldest }):] {
		if r.Version == version {
			return r, true
		}
	}
	t.Fatalf("RAFTLOCK_COMPARE is %q, but must be a release from %s to %s", version, oldest, Previous().Version)
	return Release{}, false
}

func forTest(t testing.TB, version string) Release {
	t.Helper()
	needs.Long(t)
	if test, _, _ := strings.Cut(t.Name(), "/"); !strings.Contains(test, "OldRelease") {
		t.Fatalf(`%s uses release %s: put OldRelease into its name, so that "make release-check" runs it`, test, version)
	}
	r, err := Find(version)
	if err != nil {
		t.Fatal(err)
	}
	return r
}

// Dir returns the directory with the release's source and data. root is this module's directory.
func (r Release) Dir(root string) string {
	return filepath.Join(root, "tests", "released", "testdata", r.Commit)
}

// ListingFile returns the path of the file that lists the release's API.
func (r Release) ListingFile(root string) string { return r.Dir(root) + ".txt" }

// SourceFile returns the path of the archive with the release's source.
func (r Release) SourceFile(root string) string { return filepath.Join(r.Dir(root), "source.tar.gz") }
