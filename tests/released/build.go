package released

import (
	"archive/tar"
	"compress/gzip"
	"errors"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/raftlock/raftlock/tests/helpers/devagent"
)

// Programs is Build for a test. Only the previous release has a source to build.
func (r Release) Programs(t testing.TB, root string) (bin string) {
	t.Helper()
	bin, err := r.Build(root)
	if err != nil {
		t.Fatalf("build release %s: %v", r.Version, err)
	}
	return bin
}

// Source unpacks the release's source into a temporary directory.
func (r Release) Source(t testing.TB, root string) (dir string) {
	t.Helper()
	dir = t.TempDir()
	if err := untar(r.SourceFile(root), dir); err != nil {
		t.Fatalf("unpack release %s: %v", r.Version, err)
	}
	return dir
}

// Build returns the directory with the release's raftlock-sidecar and raftlock. The first call compiles them,
// and keeps them under .cache. root is this module's directory.
func (r Release) Build(root string) (bin string, err error) {
	return r.unlessBuilt(root, func(source, bin string) error {
		unfinished := bin + ".tmp"
		if err := devagent.Build(source, unfinished); err != nil {
			return err
		}
		return errors.Join(os.Rename(unfinished, bin), os.RemoveAll(source))
	})
}

// Download fetches the release's Go modules, so that Build needs no network.
func (r Release) Download(root string) error {
	_, err := r.unlessBuilt(root, func(source, _ string) error {
		list := exec.Command("go", "list", "-deps", "./cmd/sidecar", "./cmd/raftlock")
		list.Dir = source
		if _, err := list.Output(); err != nil {
			return said(list.String(), err)
		}
		return nil
	})
	return err
}

// unlessBuilt unpacks the source and calls do, unless the programs are there already.
func (r Release) unlessBuilt(root string, do func(source, bin string) error) (bin string, err error) {
	dir, err := filepath.Abs(filepath.Join(root, ".cache", "releases", r.Version))
	if err != nil {
		return "", err
	}
	unlock, err := lock(dir)
	if err != nil {
		return "", err
	}
	defer unlock()
	bin = filepath.Join(dir, "bin")
	if _, err := os.Stat(bin); err == nil {
		return bin, nil
	}
	// The directory of the source is always the same, because Go's build cache finds
	// compiled packages by their directory.
	source := filepath.Join(dir, "source")
	if err := untar(r.SourceFile(root), source); err != nil {
		return "", err
	}
	return bin, do(source, bin)
}

// untar unpacks a .tar.gz file into a directory.
func untar(archive, to string) error {
	file, err := os.Open(archive)
	if err != nil {
		return err
	}
	defer func() { _ = file.Close() }()
	plain, err := gzip.NewReader(file)
	if err != nil {
		return err
	}
	for files := tar.NewReader(plain); ; {
		head, err := files.Next()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		path, mode := filepath.Join(to, filepath.FromSlash(head.Name)), head.FileInfo().Mode()
		switch head.Typeflag {
		case tar.TypeDir:
			err = os.MkdirAll(path, mode)
		case tar.TypeReg:
			var text []byte
			text, err = io.ReadAll(files)
			err = errors.Join(err, os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, text, mode))
		default:
			continue // git also writes the commit's id into the archive, which is no file
		}
		if err != nil {
			return err
		}
	}
}

// lock waits until no other process makes the directory dir, by locking a file beside it.
// The tests of several packages run in several processes at the same time, so one of
// them makes the directory and the others wait.
func lock(dir string) (unlock func(), err error) {
	if err := os.MkdirAll(filepath.Dir(dir), 0o700); err != nil {
		return nil, err
	}
	file, err := os.OpenFile(dir+".lock", os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return nil, err
	}
	if err := unix.Flock(int(file.Fd()), unix.LOCK_EX); err != nil {
		return nil, errors.Join(err, file.Close())
	}
	return func() { _ = file.Close() }, nil
}
