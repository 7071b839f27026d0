package backup

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/raftlock/raftlock/fsm"
	"github.com/raftlock/raftlock/internal/storage"
)

// ErrExists means that the target file already exists. It was not changed.
var ErrExists = errors.New("the file exists")

// ErrDamaged means that the backup is incomplete, corrupt or in an unknown format.
var ErrDamaged = fsm.ErrSnapshot

// ErrLater is the ErrDamaged of a backup in a later release's format.
var ErrLater = fsm.ErrLater

// Copy copies a backup and verifies it while copying. It returns the index of the last log entry
// that the backup includes. After an error, the copy is incomplete.
func Copy(to io.Writer, from io.Reader) (index uint64, err error) {
	return fsm.Verify(io.TeeReader(from, to))
}

// Save copies a backup to path and fsyncs it. Only the file's owner can read it, because a backup
// has the metadata of all locks. A failed copy leaves no file. An existing file is replaced only if
// replace is true.
func Save(path string, replace bool, from io.Reader) (index uint64, err error) {
	if err := checkTarget(path, replace); err != nil {
		return 0, err
	}
	dir, name := filepath.Split(path)
	dir = cmp.Or(dir, ".")
	part, err := os.CreateTemp(dir, name+".part-*")
	if err != nil {
		return 0, err
	}
	defer func() {
		if err != nil {
			_ = part.Close()
			_ = os.Remove(part.Name())
		}
	}()
	if index, err = Copy(part, from); err != nil {
		return 0, err
	}
	if err := errors.Join(part.Sync(), part.Close()); err != nil {
		return 0, err
	}
	// Check again: the file may have appeared during the copy.
	if err := checkTarget(path, replace); err != nil {
		return 0, err
	}
	if err := os.Rename(part.Name(), path); err != nil {
		return 0, err
	}
	return index, storage.SyncDir(dir)
}

// checkTarget returns an error if the backup may not be written to path. A device or a directory is
// never replaced.
func checkTarget(path string, replace bool) error {
	info, err := os.Lstat(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil:
		return err
	case !info.Mode().IsRegular():
		return fmt.Errorf("%s is not a regular file", path)
	case !replace:
		return fmt.Errorf("%w: %s", ErrExists, path)
	}
	return nil
}
