package hraft

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync"

	"golang.org/x/sys/unix"
)

// A disk with free bytes can still refuse a snapshot: its inodes or a quota are used up, it has become
// read-only, or the directory has another owner. statfs reports few of these, so the server tries it.
//
// While the test fails, the server has room for no state (Space.StateMax), and postpones its own
// snapshots, because a failed one would stop it. Its log needs no new file, so holders can go on.
//
// Tests: TestSnapshotWaitsForTheDisk in package consensus, and TestDisksWithoutInodes in tests/processes.

// snapshotInodes is what a snapshot needs: a directory with two files.
const snapshotInodes = 3

var errNoInodes = errors.New("no free inodes")

// probing keeps one test from deleting the files of another, which could then pass with too few inodes.
var probing sync.Mutex

// TryFiles writes and deletes as many small files as a snapshot needs inodes. It returns
// why the disk refuses that. After a crash, removeUnfinished deletes them.
func (d Disk) TryFiles() error {
	dir := filepath.Join(d.Dir, "snapshots")
	probing.Lock()
	defer probing.Unlock()
	for i := range snapshotInodes {
		path := filepath.Join(dir, fmt.Sprintf("probe-%d.tmp", i))
		defer func() { _ = os.Remove(path) }() // only at the end: all must exist at once
		if err := os.WriteFile(path, []byte{'\n'}, 0o600); err != nil {
			return faultOf(dir, err)
		}
	}
	return nil
}

// faultOf returns the cause of a failed test, or nil if the disk is not to blame.
func faultOf(dir string, err error) error {
	var disk unix.Statfs_t
	switch {
	case errors.Is(err, fs.ErrNotExist), errors.Is(err, unix.EMFILE), errors.Is(err, unix.ENFILE):
		return nil
	case errors.Is(err, unix.ENOSPC) && unix.Statfs(dir, &disk) == nil && disk.Files > 0 && disk.Ffree == 0:
		return errNoInodes
	}
	return errors.Unwrap(err) // without the name of the test's file
}

// diskRefusesSnapshot reports whether a snapshot is known to fail, or would end up among another server's data.
func (r *Raft) diskRefusesSnapshot() bool {
	if files, ok := r.cfg.Snapshots.(notedSnapshots); ok && files.replaced() {
		return true
	}
	if r.cfg.Space == nil {
		return false
	}
	space, _ := r.cfg.Space()
	return space.Fault != nil
}
