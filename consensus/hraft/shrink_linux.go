package hraft

import (
	"os"

	"golang.org/x/sys/unix"
)

// punchHole frees a part of a file on the disk, if the file system can do that.
func punchHole(f *os.File, at, bytes int64) {
	_ = unix.Fallocate(int(f.Fd()), unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE, at, bytes)
}

// reserve allocates the holes in a file, if the file system can do that. It passes the file's own size
// instead of FALLOC_FL_KEEP_SIZE, which NFS 4.2 accepts only for punching holes.
func reserve(f *os.File) {
	if info, err := f.Stat(); err == nil {
		_ = unix.Fallocate(int(f.Fd()), 0, 0, info.Size())
	}
}
