//go:build !linux || portable

package datadir

import "os"

// syncData syncs a file as bbolt syncs a vote on macOS, where only F_FULLFSYNC reaches the drive.
func syncData(f *os.File) error { return f.Sync() }
