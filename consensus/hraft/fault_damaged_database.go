package hraft

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"runtime/debug"
	"syscall"

	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"go.etcd.io/bbolt"
	bolterrors "go.etcd.io/bbolt/errors"
)

// The fault (in bbolt, which stores Raft's log; no upstream issue): a corrupt file crashes the
// process, and no message names the file.
//
// When: the disk lost or changed some of the file's pages. bbolt trusts its file. When it
// looks for free pages, it does so on a goroutine of its own, where nobody can catch a
// panic.
//
// The repair: before the database is opened, all of it is read on the caller's goroutine,
// where a panic or a fault can be caught. It becomes the error ErrDamaged.
//
// Test: TestDamagedStores.

// ErrDamaged means that a file has lost data that this server had acknowledged. The server must not
// start with the rest: it could help to elect a leader that lacks committed entries. The file
// cannot be repaired. The error names it.
var ErrDamaged = errors.New("stored state is damaged")

// openBolt opens a database that may be damaged.
func openBolt(path string, options bbolt.Options) (_ *raftboltdb.BoltStore, err error) {
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("%w: %s: %v", ErrDamaged, path, p)
		}
	}()
	if info, err := os.Stat(path); err == nil && info.Size() > 0 { // a missing or empty file is created below
		if err := readBolt(path, info.Size()); err != nil {
			return nil, boltError(path, err)
		}
	}
	bolt, err := raftboltdb.New(raftboltdb.Options{Path: path, BoltOptions: &options})
	return bolt, boltError(path, err)
}

// readBolt reads every page that is in use. It writes nothing.
func readBolt(path string, size int64) error {
	db, err := bbolt.Open(path, 0o600, &bbolt.Options{ReadOnly: true, Timeout: lockTimeout})
	if err != nil {
		return err
	}
	defer func() { _ = db.Close() }()
	return db.View(func(tx *bbolt.Tx) error {
		if size < tx.Size() {
			return fmt.Errorf("the file is truncated: it has %d bytes, want %d", size, tx.Size())
		}
		return tx.ForEach(func(_ []byte, b *bbolt.Bucket) error {
			var last []byte
			return b.ForEach(func(k, _ []byte) error {
				if bytes.Compare(last, k) >= 0 {
					return errors.New("the database's keys are out of order")
				}
				last = k
				return nil
			})
		})
	})
}

// boltError distinguishes a damaged file (ErrDamaged) from a file that cannot be opened,
// for example because another process has locked it.
func boltError(path string, err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, bolterrors.ErrTimeout):
		return fmt.Errorf("open %s (is another agent running on it?): %w", path, err)
	case errors.As(err, new(syscall.Errno)):
		return fmt.Errorf("open %s: %w", path, err)
	}
	return fmt.Errorf("%w: %s: %w", ErrDamaged, path, err)
}
