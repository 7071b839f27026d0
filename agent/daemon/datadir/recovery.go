package datadir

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

// ForRecovery returns the directory as package recovery needs it.
func (d *Dir) ForRecovery(log *slog.Logger) recovery.Disk { return recoveryDisk{d, log} }

// recoveryDisk implements recovery.Disk on the data directory.
type recoveryDisk struct {
	*Dir
	log *slog.Logger
}

// Move implements recovery.Disk.
func (d recoveryDisk) Move(from, to string) error {
	if _, err := os.Lstat(d.File(from)); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	into := filepath.Dir(d.File(to))
	if err := storage.MakeDir(into); err != nil {
		return err
	}
	if err := os.Rename(d.File(from), d.File(to)); err != nil {
		return err
	}
	return errors.Join(storage.SyncDir(into), storage.SyncDir(filepath.Dir(d.File(from))))
}

// NewRaft implements recovery.Disk.
func (d recoveryDisk) NewRaft(directory string) (*hraft.Stores, error) {
	if err := os.RemoveAll(d.File(directory)); err != nil {
		return nil, err
	}
	stores, err := hraft.OpenStores(d.File(directory), d.log)
	if err != nil {
		return nil, err
	}
	return stores, storage.SyncDir(d.path)
}
