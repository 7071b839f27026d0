//go:build !linux

package hraft

// createdUnixNanos returns 0, for unknown. macOS does not reuse inode numbers.
func createdUnixNanos(string) int64 { return 0 }
