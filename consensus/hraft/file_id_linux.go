package hraft

import "golang.org/x/sys/unix"

// createdUnixNanos returns when a file was created, or 0 if that is not known.
func createdUnixNanos(path string) int64 {
	var file unix.Statx_t
	if unix.Statx(unix.AT_FDCWD, path, 0, unix.STATX_BTIME, &file) != nil || file.Mask&unix.STATX_BTIME == 0 {
		return 0
	}
	return file.Btime.Sec*1e9 + int64(file.Btime.Nsec)
}
