package hraft

import (
	"io/fs"
	"path/filepath"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/raftlock/raftlock/internal/statfs"
)

// For a state of S bytes, the stores take at most fixedBytes + stateFactor * S:
//
//   - The log has three intervals and one message (compaction.go), and raft.db may fill its pages
//     only by half. That is 52 MiB + 1.5 S.
//   - The journal has 4 MiB.
//   - Two snapshots are kept, one is being written, and one may be arriving from the leader: 4 S.
const (
	fixedBytes  = 64 << 20
	stateFactor = 6
	// snapshotBytesDefault is the default of Config.SnapshotBytes.
	snapshotBytesDefault = 8 << 20
	// snapshotBytesMin replaces it on the smallest disks.
	snapshotBytesMin = 256 << 10
	// freeMin is the free space that releases need, besides room for the next snapshot.
	freeMin = 4 << 20
)

// Space describes the disk of a server's stores, in bytes.
type Space struct {
	Free int64
	Used int64 // by the stores
	// Fault says why the disk refuses writes, whatever Free says (Disk.TryFiles). It is nil if none is known.
	Fault error
}

// Disk is where a server's stores are.
type Disk struct {
	Dir string
	// SizeMax is how many bytes the stores may take, under a quota that the file system does not
	// report. 0 means that there is none.
	SizeMax int64
}

// Space measures the disk. It writes nothing, so it finds no Fault. ok is false if no limit is known.
func (d Disk) Space() (s Space, ok bool) {
	s, ok = SpaceOf(d.Dir)
	if left := max(d.SizeMax-s.Used, 0); d.SizeMax > 0 && (!ok || left < s.Free) {
		s.Free, ok = left, true
	}
	return s, ok
}

// SpaceOf returns what the file system says about dir. ok is false if it does not tell its free space.
func SpaceOf(dir string) (s Space, ok bool) {
	_ = filepath.Walk(dir, func(_ string, info fs.FileInfo, err error) error {
		if err == nil { // otherwise an old snapshot was just deleted
			s.Used += min(info.Size(), info.Sys().(*syscall.Stat_t).Blocks*512)
		}
		return nil
	})
	var disk unix.Statfs_t
	if err := unix.Statfs(dir, &disk); err != nil || disk.Blocks == 0 {
		return s, false
	}
	_, s.Free = statfs.Bytes(&disk)
	return s, true
}

// StateMax returns the size of the largest state for which the disk has room.
func (s Space) StateMax() int64 {
	if s.Fault != nil {
		return 0
	}
	all := s.Free + s.Used
	return max(0, min((all-min(fixedBytes, all/2))/stateFactor, s.Free-freeMin))
}

// snapshotBytes returns the most that Config.SnapshotBytes can be on this disk: the log gets a quarter.
func (s Space) snapshotBytes() int64 {
	return max((s.Free+s.Used)/(4*2*intervalsMax), snapshotBytesMin)
}
