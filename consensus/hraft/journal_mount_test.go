package hraft

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"testing"
)

// Changing a symbolic link stands in for the mount. It nearly always happens while Create writes and syncs.
func TestNewJournalSparesThatOfADiskMountedMeanwhile(t *testing.T) {
	const size = 2 * journalHalf
	empty, disk, dir := t.TempDir(), t.TempDir(), filepath.Join(t.TempDir(), "raft")
	stored := bytes.Repeat([]byte{7}, size)
	if err := errors.Join(os.WriteFile(journalDir(disk).path(), stored, 0o600), os.Symlink(empty, dir), os.Symlink(disk, dir+".next")); err != nil {
		t.Fatal(err)
	}
	mounted := make(chan error, 1)
	go func() {
		for t.Context().Err() == nil {
			if _, err := os.Stat(journalDir(empty).path()); err == nil {
				mounted <- os.Rename(dir+".next", dir)
				return
			}
		}
	}()
	content := make([]byte, size)
	if file, err := journalDir(dir).Create(content); err == nil {
		clear(content)
		_, err := file.WriteAt(content[:recordBlock], 0)
		if err = errors.Join(err, file.Close()); err != nil {
			t.Fatal(err)
		}
	}
	if err := <-mounted; err != nil {
		t.Fatal(err)
	}
	if now, err := os.ReadFile(journalDir(disk).path()); err != nil || !bytes.Equal(now, stored) {
		t.Errorf("the mounted disk's journal has changed: %v", err)
	}
}
