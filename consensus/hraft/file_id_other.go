//go:build !linux

package hraft

// createdUnixNanos returns 0, for unknown. macOS does not reuse inode numbers.
func createdUnixNanos(string) (int64, error) { return 0, nil }
