package datadir

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"
)

// Without the server id, the agent cannot know whether the marked directory has data.
func TestMarkBesideAnUnreadableServerID(t *testing.T) {
	dir := t.TempDir()
	const failsWithEIO = "/proc/self/mem"
	if err := errors.Join(
		os.WriteFile(filepath.Join(dir, deletedFile), []byte(markText), 0o600),
		os.Symlink(failsWithEIO, filepath.Join(dir, serverIDFile)),
	); err != nil {
		t.Fatal(err)
	}
	if _, err := Open(dir); !errors.Is(err, syscall.EIO) || errors.Is(err, ErrDeleted) {
		t.Errorf("got %v, want only EIO", err)
	}
}
