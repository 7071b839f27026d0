package hraft

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"os"
	"runtime/debug"
	"syscall"

	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"go.etcd.io/bbolt"
	bolterrors "go.etcd.io/bbolt/errors"

	"github.com/raftlock/raftlock/internal/storage"
)

// The fault (in bbolt, which stores Raft's log; no upstream issue): a corrupt file crashes the
// process, and no message names the file.
//
// When: the disk lost or changed some of the file's pages. bbolt trusts its file. When it
// looks for free pages, it does so on a goroutine of its own, where nobody can catch a
// panic.
//
// The repair: before the database is opened, all of it is checked (bolt_pages.go) on the caller's goroutine,
// where a panic or a fault can be caught. It becomes the error ErrDamaged, unless a read has failed.
//
// Tests: TestDamagedStores, TestFlippedBitsInTheDatabase, TestFailedReadIsNoDamage.

// ErrDamaged means that a file has lost data that this server had acknowledged. The server must not
// start with the rest: it could help to elect a leader that lacks committed entries. The file
// cannot be repaired. The error names it.
var ErrDamaged = errors.New("stored state is damaged")

// openBolt opens a database that may be damaged.
func openBolt(path string, options bbolt.Options) (bolt *raftboltdb.BoltStore, err error) {
	info, err := os.Stat(path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	if err == nil && info.Size() > 0 { // a missing or empty file is created below
		if err := checkBolt(path, func() error { return readBolt(path, info.Size()) }); err != nil {
			return nil, err
		}
	}
	err = catchDamage(path, func() (err error) {
		bolt, err = raftboltdb.New(raftboltdb.Options{Path: path, BoltOptions: &options})
		return boltError(path, err)
	})
	if errors.Is(err, ErrDamaged) || errors.Is(err, bolterrors.ErrInvalid) {
		err = cmp.Or(readAll(path), err)
	}
	return bolt, err
}

// checkBolt returns the error of read, which reads the database at path. To bbolt a failed read looks like damage: it
// says "invalid database", or the process gets SIGBUS. So the result is ErrDamaged only if the whole file can be
// read, and read then fails again.
func checkBolt(path string, read func() error) error {
	if err := catchDamage(path, read); !errors.Is(err, ErrDamaged) {
		return err
	}
	if err := readAll(path); err != nil {
		return err
	}
	// The start fails even if the second attempt works, because a panic may have left the file locked.
	return cmp.Or(catchDamage(path, read), error(&fs.PathError{Op: "read", Path: path, Err: syscall.EIO}))
}

// catchDamage turns a panic or a memory fault in use into ErrDamaged.
func catchDamage(path string, use func() error) (err error) {
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("%w: %s: %v", ErrDamaged, path, p)
		}
	}()
	return use()
}

// readAll reads a whole file, to get the error that a library has hidden.
func readAll(path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	_, err = io.Copy(io.Discard, io.NewSectionReader(f, 0, math.MaxInt64))
	return errors.Join(err, f.Close())
}

// readBolt reads every page that is in use. It writes nothing.
func readBolt(path string, size int64) error {
	damaged := func(err error) error { return fmt.Errorf("%w: %s: %w", ErrDamaged, path, err) }
	db, err := bbolt.Open(path, 0o600, &bbolt.Options{ReadOnly: true, Timeout: lockTimeout})
	switch {
	case errors.Is(err, bolterrors.ErrInvalid), errors.Is(err, bolterrors.ErrChecksum), errors.Is(err, bolterrors.ErrVersionMismatch):
		return damaged(err)
	case err != nil && !errors.As(err, new(syscall.Errno)) && size < 2*int64(os.Getpagesize()): // bbolt has no sentinel for that
		return damaged(err)
	case err != nil:
		return boltError(path, err)
	}
	defer func() { _ = db.Close() }()
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	defer func() { _ = file.Close() }()
	return db.View(func(tx *bbolt.Tx) error {
		if size < tx.Size() {
			return damaged(fmt.Errorf("the file is truncated: it has %d bytes, want %d", size, tx.Size()))
		}
		pageSize := int64(db.Info().PageSize)
		pages := boltPages{file, uint64(pageSize), make([]bool, tx.Size()/pageSize)}
		if err := pages.check(uint64(tx.Cursor().Bucket().Root()), nil, nil); err != nil {
			return err
		}
		return tx.ForEach(func(name []byte, b *bbolt.Bucket) error {
			if string(name) != "logs" && string(name) != "conf" { // the store would begin an empty bucket in its place
				return damaged(errors.New("a bucket has an unknown name"))
			}
			var last []byte
			return b.ForEach(func(k, _ []byte) error { // a small bucket has no page of its own
				if bytes.Compare(last, k) >= 0 {
					return damaged(errors.New("the database's keys are out of order"))
				}
				last = k
				return nil
			})
		})
	})
}

// boltError describes why bbolt could not open a file, if that is not damage. It may be a failed write, of which
// bbolt keeps only the text.
func boltError(path string, err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, bolterrors.ErrTimeout):
		return fmt.Errorf("open %s (is another agent running on it?): %w", path, err)
	}
	return storage.Mark(fmt.Errorf("open %s: %w", path, err))
}
