package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"github.com/raftlock/raftlock/agent/cluster/membership"
	"github.com/raftlock/raftlock/agent/cluster/recovery"
	"github.com/raftlock/raftlock/consensus/hraft"
	"github.com/raftlock/raftlock/internal/storage"
	"github.com/raftlock/raftlock/internal/typed"
)

// ErrInUse: another agent runs on the data directory.
var ErrInUse = errors.New("the data directory is in use")

// ErrIncomplete means that a file is missing from a Raft member's data directory. Starting anyway
// would give the agent a new server id, or make it forget its votes.
var ErrIncomplete = errors.New("the data directory is incomplete")

// HoldsState reports whether an agent has ever run on the directory. It also returns true if
// permission to check is denied. It fails if a storage error keeps it from finding out.
func HoldsState(dir string) (_ bool, failure error) {
	for _, name := range membership.Files() {
		switch _, err := os.Stat(filepath.Join(dir, name)); {
		case err == nil, errors.Is(err, fs.ErrPermission):
			return true, nil
		case storage.Failed(err):
			failure = err
		}
	}
	return false, failure
}

// memberFile marks the directory of a Raft member. It is saved after the other files, and
// before the first vote.
const memberFile = recovery.MemberFile

// lockFile is locked by the agent that uses the directory.
const lockFile = "LOCK"

// Dir is an agent's directory. It has small files of the agent, and Raft's stores.
// Only one process uses it at a time.
type Dir struct {
	path   string
	lock   *os.File
	lockID string // the hraft.FileID of lock
}

// Open creates the directory if necessary, denies other users access to it, and
// locks it until Close.
func Open(path string) (*Dir, error) {
	if err := storage.MakeDir(path); err != nil {
		return nil, typed.About("--data-dir", fmt.Errorf("data directory (--data-dir): %w", err))
	}
	if err := os.Chmod(path, 0o700); errors.Is(err, fs.ErrPermission) {
		return nil, typed.About("--data-dir", fmt.Errorf("data directory (--data-dir) must be owned by the agent's user: %w", err))
	} else if err != nil {
		return nil, typed.About("--data-dir", fmt.Errorf("data directory (--data-dir): %w", err))
	}
	lock, err := os.OpenFile(filepath.Join(path, lockFile), os.O_CREATE|os.O_RDWR|unix.O_CLOEXEC, 0o600)
	if err != nil {
		return nil, typed.About("--data-dir", fmt.Errorf("data directory (--data-dir): %w", err))
	}
	if err := unix.Flock(int(lock.Fd()), unix.LOCK_EX|unix.LOCK_NB); err != nil {
		_ = lock.Close()
		if errors.Is(err, unix.EWOULDBLOCK) {
			return nil, fmt.Errorf("%w: another agent runs on %s; stop it first. Only a second agent on this host needs a --data-dir of its own", ErrInUse, path)
		}
		return nil, fmt.Errorf("lock the data directory %s: %w", path, storage.Mark(err))
	}
	d := &Dir{path: path, lock: lock}
	d.lockID, _ = hraft.FileID(lock.Name()) // without the right id, only an operator can declare a lost directory found
	if err := d.unmarked(); err != nil {
		return nil, errors.Join(err, d.Close())
	}
	return d, nil
}

// Close unlocks the directory.
func (d *Dir) Close() error { return d.lock.Close() }

// RaftDir returns the directory of Raft's stores.
func (d *Dir) RaftDir() string { return d.File(recovery.RaftDir) }

// Member reports whether Raft has ever run on this directory. If so, it returns ErrIncomplete when
// one of a member's files is missing or empty.
func (d *Dir) Member() (bool, error) {
	if mark, err := d.Load(memberFile); mark == nil || err != nil {
		return false, err
	}
	for _, name := range append(membership.Files(), filepath.Join("raft", "raft.db")) {
		info, err := os.Stat(d.File(name))
		if errors.Is(err, fs.ErrNotExist) || err == nil && info.Size() == 0 {
			return true, fmt.Errorf("%w: %s is missing or empty", ErrIncomplete, d.File(name))
		}
		if err != nil {
			return true, err
		}
	}
	return true, nil
}

// MarkMember records that Raft runs on this directory. Call it when the stores exist, and before the first vote.
func (d *Dir) MarkMember() error {
	return d.Save(memberFile, []byte("ran Raft: the other files must be there\n"))
}

// Load implements membership.Store.
func (d *Dir) Load(key string) ([]byte, error) {
	data, err := os.ReadFile(d.File(key))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err == nil && data == nil {
		data = []byte{} // an empty value differs from a missing one
	}
	return data, err
}

// Save implements membership.Store. It writes nothing if the directory was deleted, to avoid
// leaving an incomplete data directory behind.
func (d *Dir) Save(key string, value []byte) error {
	if d.deleted() {
		return nil
	}
	return d.write(key, value)
}

// write replaces a file atomically and durably: temporary file, fsync, rename, directory fsync.
func (d *Dir) write(key string, value []byte) (err error) {
	f, err := os.CreateTemp(d.path, "."+key+"-*")
	if err != nil {
		return err
	}
	defer func() {
		if err != nil {
			_ = os.Remove(f.Name())
		}
	}()
	_, err = f.Write(value)
	if err = errors.Join(err, f.Sync(), f.Close()); err != nil {
		return err
	}
	if err := os.Rename(f.Name(), d.File(key)); err != nil {
		return err
	}
	return storage.SyncDir(d.path)
}

// File returns the path of a file in the directory.
func (d *Dir) File(key string) string { return filepath.Join(d.path, key) }

// Touch overwrites and syncs one byte of the lock file, whose content is unused. That costs what a sync of a vote costs.
func (d *Dir) Touch() error {
	if _, err := d.lock.WriteAt([]byte{'\n'}, 0); err != nil {
		return err
	}
	return syncData(d.lock)
}

// missing returns those of the files that do not exist, or are empty.
func (d *Dir) missing(names []string) (missing []string) {
	for _, name := range names {
		if info, err := os.Stat(d.File(name)); errors.Is(err, fs.ErrNotExist) || err == nil && info.Size() == 0 {
			missing = append(missing, name)
		}
	}
	return missing
}

// name is the inverse of File.
func (d *Dir) name(path string) string {
	name, _ := filepath.Rel(d.path, path) // both begin with d.path
	return name
}
