package release

import (
	"debug/buildinfo"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/raftlock/raftlock/tests/helpers/needs"
)

// Every file of "make release" has our license, and the notices of each program in it.
// "make release-check STEPS=packages" runs this.
func TestEveryArtifactHasItsNotices(t *testing.T) {
	needs.Only(t, "packages")
	artifacts, err := os.ReadDir("../../dist")
	if err != nil {
		t.Fatal(err)
	}
	programs := 0
	for _, artifact := range artifacts {
		name := artifact.Name()
		if name == "SHA256SUMS" || strings.HasSuffix(name, ".cdx.json") {
			continue
		}
		t.Run(name, func(t *testing.T) {
			var license, notices string
			var linked []*buildinfo.BuildInfo
			for _, path := range unpack(t, filepath.Join("../../dist", name)) {
				switch filepath.Base(path) {
				case "LICENSE", "copyright":
					license = find(t, path, `(?s)(.+)`)
				case "THIRD_PARTY_NOTICES":
					notices = find(t, path, `(?s)(.+)`)
				}
				if program, err := buildinfo.ReadFile(path); err == nil {
					linked = append(linked, program)
				}
			}
			if !strings.Contains(license, "RaftLock authors") {
				t.Error("RaftLock's license is missing")
			}
			for _, program := range linked {
				programs++
				checkNotices(t, notices, program)
			}
			t.Logf("%d programs, %d bytes of notices", len(linked), len(notices))
		})
	}
	if programs == 0 {
		t.Error("dist has no programs")
	}
}

// unpack returns the files of an archive, and those of the archives in it: a Debian package's data,
// and an image's layer.
func unpack(t *testing.T, archive string) (files []string) {
	t.Helper()
	dir := t.TempDir()
	if out, err := exec.Command("bsdtar", "-xf", archive, "-C", dir).CombinedOutput(); err != nil {
		t.Fatalf("bsdtar (Debian: libarchive-tools): %v: %s", err, out)
	}
	if err := filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil || entry.IsDir():
		case strings.Contains(entry.Name(), ".tar."):
			files = append(files, unpack(t, path)...)
		default:
			files = append(files, path)
		}
		return err
	}); err != nil {
		t.Fatal(err)
	}
	return files
}
