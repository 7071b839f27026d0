package released

import (
	_ "embed"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// A Release is a released version, such as 1.2.3, and its commit.
type Release struct{ Version, Commit string }

//go:embed releases.txt
var table string

// All returns the releases, the oldest first. Of all but the last, only the data is kept.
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

// Compared returns the previous release if RAFTLOCK_COMPARE is 1. The tables of behaviour then run that
// release instead of this tree, and fail for each cell that differs without a reason.
func Compared(t testing.TB) (r Release, ok bool) {
	t.Helper()
	switch value := os.Getenv("RAFTLOCK_COMPARE"); value {
	case "1":
		return Previous(), true
	case "":
	default:
		t.Fatalf("RAFTLOCK_COMPARE is %q, but must be 1 or empty", value)
	}
	return Release{}, false
}

// Dir returns the directory with all that is kept of the release. root is this module's directory.
func (r Release) Dir(root string) string {
	return filepath.Join(root, "tests", "released", "testdata", r.Commit)
}

// ListingFile returns the path of the file that lists the release's public names.
func (r Release) ListingFile(root string) string { return filepath.Join(r.Dir(root), "names.txt") }

// SourceFile returns the path of the archive with the release's source.
func (r Release) SourceFile(root string) string { return filepath.Join(r.Dir(root), "source.tar.gz") }

// ChartFile returns the path of the release's Helm chart.
func (r Release) ChartFile(root string) string { return filepath.Join(r.Dir(root), "chart.tgz") }

// NodeDir returns the directory of the programs that use the release's Node.js client.
func (r Release) NodeDir(root string) string { return filepath.Join(r.Dir(root), "node") }
