package hraft

// This file finds out whether the files that the next start needs are still there. A running server would not
// notice their loss: it keeps raft.db and the journal open, and has its state in memory.

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync"

	"github.com/hashicorp/raft"
	"golang.org/x/sys/unix"

	"github.com/raftlock/raftlock/internal/storage"
)

// ErrGone means that a file that the next start needs is no longer there.
var ErrGone = errors.New("deleted, replaced or truncated")

// neededFile is a file as it was when the stores opened or wrote it.
type neededFile struct {
	path string
	info fs.FileInfo // nil: it was gone even then, or unseen is true
	// unseen means that stat has failed. Any file at path then counts as the right one.
	unseen bool
	// id is the FileID of a file that the stores keep open. It is empty for a snapshot's file, which never
	// changes, so that a copy is as good.
	id string
}

func closedFile(path string) neededFile {
	info, err := os.Stat(path)
	return neededFile{path: path, info: info, unseen: storage.Failed(err)}
}

func openFile(path string) neededFile {
	f := closedFile(path)
	f.id, _ = FileID(path) // without the right id, only an operator can declare a lost file found
	return f
}

// check returns ErrGone, an error of CheckAccess, or nil. It does not open the file.
func (f neededFile) check() error {
	now, err := os.Stat(f.path)
	switch {
	case errors.Is(err, fs.ErrNotExist), f.info == nil && !f.unseen:
		return ErrGone
	case err != nil, f.unseen:
		return CheckAccess(f.path, unix.R_OK) // a failing disk has its own reports
	case now.Size() < f.info.Size(), f.id != "" && !os.SameFile(now, f.info):
		return ErrGone
	case f.id != "":
		return CheckAccess(f.path, unix.R_OK|unix.W_OK)
	}
	return CheckAccess(f.path, unix.R_OK)
}

// CheckAccess returns an error if this process may not open a file, or enter its directory. mode is as in access(2).
func CheckAccess(path string, mode uint32) error {
	err := unix.Access(path, mode)
	if errors.Is(err, unix.EACCES) {
		// access(2) ignores the capabilities of users other than root. It still comes first, because this call needs
		// faccessat2, which old kernels and seccomp filters do not know.
		err = unix.Faccessat(unix.AT_FDCWD, path, mode, unix.AT_EACCESS)
	}
	if errors.Is(err, unix.EACCES) {
		return fmt.Errorf("%s: %w: check that the agent's user (user id %d) owns it and its directories, and may use them",
			path, err, os.Geteuid())
	}
	return nil
}

// neededFiles is what stores in real files remember of them.
type neededFiles struct {
	mu            sync.Mutex // guards the rest
	db, journal   neededFile // journal is zero until it is in use
	snapshot      []neededFile
	snapshotIndex uint64
}

// noteJournal is called when the journal is in use. Only the first call counts.
func (n *neededFiles) noteJournal(dir string) {
	if len(n.open()) > 1 {
		return
	}
	f := openFile(journalDir(dir).path())
	n.mu.Lock()
	defer n.mu.Unlock()
	n.journal = f
}

// noteSnapshot remembers a snapshot, if it is complete and the newest.
func (n *neededFiles) noteSnapshot(dir string) {
	files, index := snapshotFiles(dir), indexOf(filepath.Base(dir))
	n.mu.Lock()
	defer n.mu.Unlock()
	if files != nil && index >= n.snapshotIndex {
		n.snapshot, n.snapshotIndex = files, index
	}
}

// snapshotFiles returns the files of the snapshot in dir, or nil if one is missing or empty.
func snapshotFiles(dir string) (files []neededFile) {
	for _, name := range []string{"meta.json", "state.bin"} {
		f := closedFile(filepath.Join(dir, name))
		if f.info == nil || f.info.Size() == 0 {
			return nil
		}
		files = append(files, f)
	}
	return files
}

func (n *neededFiles) open() []neededFile {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.journal.path == "" {
		return []neededFile{n.db}
	}
	return []neededFile{n.db, n.journal}
}

// notedSnapshots is a snapshot store in dir that notes each new snapshot.
type notedSnapshots struct {
	raft.SnapshotStore
	dir    string
	opened fs.FileInfo // the parent of dir, when the stores were opened
	needed *neededFiles
}

// noteSnapshots notes the newest snapshot in store, and returns a store that notes later ones.
func (n *neededFiles) noteSnapshots(dir string, opened fs.FileInfo, store raft.SnapshotStore) (raft.SnapshotStore, error) {
	kept, err := store.List()
	if len(kept) > 0 {
		n.noteSnapshot(filepath.Join(dir, kept[0].ID))
	}
	return notedSnapshots{store, dir, opened, n}, err
}

// replaced reports whether other stores have taken the place of these, as on a disk that was mounted late. A snapshot
// that is written there would pass for theirs, and push out their own.
func (s notedSnapshots) replaced() bool {
	parent := filepath.Dir(s.dir)
	now, err := os.Stat(parent)
	return err == nil && !os.SameFile(now, s.opened) && closedFile(filepath.Join(parent, "raft.db")).info != nil
}

func (s notedSnapshots) Create(version raft.SnapshotVersion, index, term uint64,
	configuration raft.Configuration, configurationIndex uint64, trans raft.Transport,
) (raft.SnapshotSink, error) {
	if s.replaced() {
		return nil, fmt.Errorf("%s was replaced while the agent ran, and now has other data", filepath.Dir(s.dir))
	}
	sink, err := s.SnapshotStore.Create(version, index, term, configuration, configurationIndex, trans)
	if err != nil {
		return nil, err
	}
	return notedSink{sink, s}, nil
}

type notedSink struct {
	raft.SnapshotSink
	of notedSnapshots
}

func (s notedSink) Close() error {
	err := s.SnapshotSink.Close()
	s.of.needed.noteSnapshot(filepath.Join(s.of.dir, s.ID()))
	return err
}

// OpenFiles returns the FileID of each file that stores from OpenStores keep open, by path.
func (s *Stores) OpenFiles() map[string]string {
	ids := make(map[string]string)
	for _, f := range s.needed.open() {
		ids[f.path] = f.id
	}
	return ids
}

// FileFault says why the next start could not use a file. Err is ErrGone, or an error of CheckAccess.
type FileFault struct {
	Path string
	Err  error
}

// CheckFiles checks the files that the next start needs, for stores from OpenStores. It reads none of them, so it
// does not notice damage.
func (s *Stores) CheckFiles() []FileFault {
	if faults := checkAll(s.needed.open()); faults != nil {
		return faults // and reading a truncated raft.db would crash the process
	}
	dir := filepath.Join(s.dir, "snapshots")
	if err := CheckAccess(dir, unix.R_OK|unix.W_OK); err != nil {
		return []FileFault{{dir, err}}
	}
	s.needed.mu.Lock()
	snapshot, index := s.needed.snapshot, s.needed.snapshotIndex
	s.needed.mu.Unlock()
	if faults := checkAll(snapshot); faults != nil && !s.startsWithout(index) {
		return faults
	}
	return nil
}

func checkAll(files []neededFile) (faults []FileFault) {
	for _, f := range files {
		if err := f.check(); err != nil {
			faults = append(faults, FileFault{f.path, err})
		}
	}
	return faults
}

// startsWithout reports whether the log has all that a snapshot has, alone or with another snapshot. That is the
// rule of readSnapshots.
func (s *Stores) startsWithout(snapshotIndex uint64) bool {
	first, err := s.Logs.FirstIndex()
	if err != nil || first == 0 {
		return false
	}
	var other uint64
	dirs, _ := os.ReadDir(filepath.Join(s.dir, "snapshots")) // after an error, only the log counts
	for _, d := range dirs {
		files, index := snapshotFiles(filepath.Join(s.dir, "snapshots", d.Name())), indexOf(d.Name())
		if index < snapshotIndex && files != nil && checkAll(files) == nil {
			other = max(other, index)
		}
	}
	return first <= other+1
}
