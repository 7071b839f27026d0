package hraft

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"
)

func TestSizeMaxLimitsTheFreeSpace(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "raft.db"), []byte("some entries"), 0o600); err != nil {
		t.Fatal(err)
	}
	if s, ok := (Disk{Dir: dir, SizeMax: 12 << 20}).Space(); !ok || s.Free+s.Used != 12<<20 || s.StateMax() != 1<<20 {
		t.Errorf("12 MiB have room for a state of %d bytes, want 1 MiB: %+v", s.StateMax(), s)
	}
	if s, _ := (Disk{Dir: dir, SizeMax: 1 << 62}).Space(); s.Free > 1<<61 {
		t.Errorf("a limit has made the disk larger: %+v", s)
	}
}

func TestDiskThatTakesNoFileSaysWhy(t *testing.T) {
	disk := Disk{Dir: t.TempDir()}
	snapshots := filepath.Join(disk.Dir, "snapshots")
	if err := os.Mkdir(snapshots, 0o700); err != nil {
		t.Fatal(err)
	}
	if err := disk.TryFiles(); err != nil {
		t.Errorf("a sound disk: %v", err)
	}
	// Remove fails if a file was left behind. A file in the directory's place stops even root.
	if err := errors.Join(os.Remove(snapshots), os.WriteFile(snapshots, nil, 0o600)); err != nil {
		t.Fatal(err)
	}
	if err := disk.TryFiles(); !errors.Is(err, syscall.ENOTDIR) {
		t.Errorf("a disk that takes no file: %v", err)
	}
}
