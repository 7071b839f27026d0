package hraft

import (
	"io/fs"

	"golang.org/x/sys/unix"
)

// createdUnixNanos returns when a file was created, or 0 if that is not known.
func createdUnixNanos(path string) (int64, error) {
	var file unix.Statx_t
	switch err := unix.Statx(unix.AT_FDCWD, path, 0, unix.STATX_BTIME, &file); err {
	case nil:
	case unix.ENOSYS, unix.EPERM, unix.EACCES, unix.EINVAL, unix.EOPNOTSUPP: // an old kernel, or a seccomp filter
		return 0, nil
	default:
		return 0, &fs.PathError{Op: "statx", Path: path, Err: err}
	}
	if file.Mask&unix.STATX_BTIME == 0 {
		return 0, nil
	}
	return file.Btime.Sec*1e9 + int64(file.Btime.Nsec), nil
}
