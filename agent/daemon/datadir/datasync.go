//go:build linux && !portable

package datadir

import (
	"cmp"
	"errors"
	"os"

	"golang.org/x/sys/unix"
)

// syncData syncs a file as bbolt syncs a vote on Linux, with fdatasync. fsync would also commit the file's
// modification time to the file system's journal, which writes three times as much again.
func syncData(f *os.File) error {
	raw, err := f.SyscallConn() // unlike Fd, it is safe while a shutdown closes the file
	if err != nil {
		return err
	}
	var syncErr error = unix.EINTR
	for err == nil && errors.Is(syncErr, unix.EINTR) {
		err = raw.Control(func(fd uintptr) { syncErr = unix.Fdatasync(int(fd)) })
	}
	err = cmp.Or(err, syncErr)
	if err != nil {
		return &os.PathError{Op: "sync", Path: f.Name(), Err: err}
	}
	return nil
}
