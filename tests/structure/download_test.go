package structure

import (
	"archive/zip"
	"bytes"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/raftlock/raftlock/tests/helpers/needs"
)

// downloadBytesMax limits the module's zip file, which every user of the Go SDK downloads.
const downloadBytesMax = 7_000_000

// downloaded returns the files that "go get" downloads: all but those of nested modules. Go also
// leaves out symbolic links, as files does, and vendored packages, of which there are none.
func downloaded(t *testing.T) []string {
	all := mustFiles(t)
	nested := nestedModules(all)
	return slices.DeleteFunc(slices.Clone(all), func(file string) bool {
		return slices.ContainsFunc(nested, func(dir string) bool { return within(file, dir) })
	})
}

// The previous release's source alone has about 1.5 MB.
func TestRecordedReleasesAreNotDownloaded(t *testing.T) {
	const recorded = "tests/released/testdata"
	for _, file := range downloaded(t) {
		if within(file, recorded) {
			t.Fatalf(`"go get" would download %s: %s needs its go.mod`, file, recorded)
		}
	}
}

// The zip file is written as golang.org/x/mod/zip writes it.
func TestDownloadIsSmall(t *testing.T) {
	needs.Long(t)
	var zipped bytes.Buffer
	archive := zip.NewWriter(&zipped)
	for _, file := range downloaded(t) {
		content, err := os.ReadFile(filepath.Join(root, file))
		if errors.Is(err, fs.ErrNotExist) {
			continue // another test has removed its temporary file
		} else if err != nil {
			t.Fatal(err)
		}
		entry, err := archive.Create(module + "@v0.10.0/" + file) // only the length of the version matters
		if err != nil {
			t.Fatal(err)
		}
		if _, err := entry.Write(content); err != nil {
			t.Fatal(err)
		}
	}
	if err := archive.Close(); err != nil {
		t.Fatal(err)
	}
	t.Logf(`"go get" downloads %d bytes`, zipped.Len())
	if zipped.Len() >= downloadBytesMax {
		t.Errorf("want fewer than %d: put a go.mod into a large directory that the SDK and the programs do not need", downloadBytesMax)
	}
}
