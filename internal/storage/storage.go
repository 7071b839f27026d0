// Package storage tells an operation on a file that has failed from a file that is missing or damaged. Only the
// latter may lead to the advice to give up a data directory: after a failure, the data may well be sound.
//
// It starts no goroutine.
package storage

import (
	"errors"
	"io/fs"
	"os"
	"slices"
	"strings"
	"syscall"
)

// answers are the errors with which a working file system says what is at a path.
var answers = []syscall.Errno{syscall.ENOENT, syscall.ENOTDIR, syscall.EISDIR, syscall.ELOOP, syscall.ENAMETOOLONG}

// Failed reports whether err says nothing about a file's existence or content, because the system has refused or
// failed an operation. Examples are an I/O error, a full or read-only disk, and a lack of permission or descriptors.
func Failed(err error) bool {
	if errno, ok := errors.AsType[syscall.Errno](err); ok {
		return !slices.Contains(answers, errno)
	}
	return Marked(err) || errors.Is(err, fs.ErrPermission)
}

// MayPass is like Failed, but leaves out a lack of permission, which lasts until somebody acts. A file that the agent
// can do without must not be overwritten after such an error.
func MayPass(err error) bool { return Failed(err) && !errors.Is(err, fs.ErrPermission) }

// shortages are the errors that have another cure than the repair of a disk.
var shortages = []syscall.Errno{syscall.ENOSPC, syscall.EDQUOT, syscall.EFBIG, syscall.EROFS, syscall.EMFILE, syscall.ENFILE, syscall.ENOMEM}

type marked struct{ error }

// Unwrap also returns the error number of which a library has kept only the text.
func (m marked) Unwrap() []error {
	for _, errno := range shortages {
		if strings.Contains(m.Error(), ": "+errno.Error()) {
			return []error{m.error, errno}
		}
	}
	return []error{m.error}
}

// Mark records that err, which must not be nil, comes from an operation in the data directory. It is for errors
// without a path: bbolt and the Raft library often return only an error number, or only its text. The text stays,
// and errors.Is finds a full or read-only disk in it.
func Mark(err error) error { return marked{err} }

// Marked reports whether err wraps a result of Mark.
func Marked(err error) bool { return errors.As(err, new(marked)) }

// MakeDir creates a directory and its parents, for this user alone, unless it exists. It returns the error of a
// failed stat, which os.MkdirAll would report as "file exists".
func MakeDir(path string) error {
	err := os.MkdirAll(path, 0o700)
	if failed, ok := errors.AsType[*fs.PathError](err); ok && errors.Is(err, fs.ErrExist) {
		if _, statErr := os.Stat(failed.Path); Failed(statErr) {
			return statErr
		}
	}
	return err
}

// SyncDir fsyncs a directory, so that a rename in it survives a power failure.
func SyncDir(path string) error {
	dir, err := os.Open(path)
	if err != nil {
		return err
	}
	return errors.Join(dir.Sync(), dir.Close())
}
