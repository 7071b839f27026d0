package daemon

import (
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"

	"github.com/raftlock/raftlock/agent/cluster/recovery"
	"github.com/raftlock/raftlock/consensus/hraft"
	"github.com/raftlock/raftlock/internal/storage"
)

// ErrStartAgain is returned by Run when this host switches to a recovered cluster. The next start
// completes the switch.
var ErrStartAgain = recovery.ErrStartAgain

// recoveryDisk implements recovery.Disk on the data directory.
type recoveryDisk struct {
	*dataDir
	log *slog.Logger
}

var _ recovery.Disk = recoveryDisk{}

// Move implements recovery.Disk.
func (d recoveryDisk) Move(from, to string) error {
	if _, err := os.Lstat(d.file(from)); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	into := filepath.Dir(d.file(to))
	if err := storage.MakeDir(into); err != nil {
		return err
	}
	if err := os.Rename(d.file(from), d.file(to)); err != nil {
		return err
	}
	return errors.Join(syncDir(into), syncDir(filepath.Dir(d.file(from))))
}

// NewRaft implements recovery.Disk.
func (d recoveryDisk) NewRaft(directory string) (*hraft.Stores, error) {
	if err := os.RemoveAll(d.file(directory)); err != nil {
		return nil, err
	}
	stores, err := hraft.OpenStores(d.file(directory), d.log)
	if err != nil {
		return nil, err
	}
	return stores, syncDir(d.path)
}
