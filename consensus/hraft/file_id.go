package hraft

import (
	"fmt"
	"io/fs"

	"golang.org/x/sys/unix"
)

// FileID identifies the file at path, also after a reboot. It stays the same when the file is written or renamed,
// and differs for a copy. After an error it is empty or incomplete.
//
// A new file often gets the inode number of one that was just deleted, so the id also has the time of the file's
// creation, if the file system keeps that.
func FileID(path string) (string, error) {
	var file unix.Stat_t
	if err := unix.Stat(path, &file); err != nil {
		return "", &fs.PathError{Op: "stat", Path: path, Err: err}
	}
	created, err := createdUnixNanos(path)
	return fmt.Sprintf("%d-%d", file.Ino, created), err
}
