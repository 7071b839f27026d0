package hraft

import (
	"fmt"

	"golang.org/x/sys/unix"
)

// FileID identifies the file at path, also after a reboot. It stays the same when the file is written or renamed,
// and differs for a copy. It is empty if there is no file.
//
// A new file often gets the inode number of one that was just deleted, so the id also has the time of the file's
// creation, if the file system keeps that.
func FileID(path string) string {
	var file unix.Stat_t
	if unix.Stat(path, &file) != nil {
		return ""
	}
	return fmt.Sprintf("%d-%d", file.Ino, createdUnixNanos(path))
}
