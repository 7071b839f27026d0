package devagent

import (
	"archive/tar"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"
)

// Released returns the directory with the programs of a released version, such as
// "46062b7". They have the same names as today's: raftlock-sidecar and raftlock. The
// first call compiles them from the source in tests/released/testdata, and keeps them
// under .cache. That needs the Go modules of that version. root is this module's directory.
func Released(root, version string) (bin string, err error) {
	dir, err := filepath.Abs(filepath.Join(root, ".cache", "released", version))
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
	source, unfinished := filepath.Join(dir, "source"), filepath.Join(dir, "unfinished")
	if err = UnpackSource(root, version, source); err == nil {
		err = Build(source, unfinished)
	}
	if err == nil {
		err = errors.Join(os.RemoveAll(source), os.Rename(unfinished, bin))
	}
	return bin, err
}

// SourceOf returns the path of the archive with a released version's source.
func SourceOf(root, version string) string {
	return filepath.Join(root, "tests", "released", "testdata", version, "source.tar.gz")
}

// libraries are the modules of which a release is built with today's versions. Up to 0.6.0, the
// releases name hashicorp/raft v1.8.0, which is not approved for our builds. The others have to match it.
var libraries = []string{
	"github.com/hashicorp/raft", "github.com/hashicorp/serf", "github.com/hashicorp/memberlist", "github.com/hashicorp/go-metrics",
}

// UnpackSource unpacks a released version's source into dir, and gives it today's versions of libraries.
func UnpackSource(root, version, dir string) error {
	if err := Unpack(SourceOf(root, version), dir); err != nil {
		return err
	}
	list := exec.Command("go", append([]string{"list", "-m", "-f", "-require={{.Path}}@{{.Version}}"}, libraries...)...)
	list.Dir = root
	flags, err := list.Output()
	if err != nil {
		return fmt.Errorf("%s: %w", list, err)
	}
	edit := exec.Command("go", append([]string{"mod", "edit"}, strings.Fields(string(flags))...)...)
	edit.Dir = dir
	if out, err := edit.CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w\n%s", edit, err, out)
	}
	todays, err := os.ReadFile(filepath.Join(root, "go.sum"))
	theirs, readErr := os.ReadFile(filepath.Join(dir, "go.sum"))
	return errors.Join(err, readErr, os.WriteFile(filepath.Join(dir, "go.sum"), append(theirs, todays...), 0o600))
}

// Unpack unpacks a .tar.gz file into a directory.
func Unpack(archive, to string) error {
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
