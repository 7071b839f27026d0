package daemon

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/raftlock/raftlock/agent/daemon/datadir"
	"github.com/raftlock/raftlock/agent/daemon/options"
	raftlock "github.com/raftlock/raftlock/sdk/go"
)

func awaitStatus(t *testing.T, o options.Options, what string, is func(raftlock.Status) bool) {
	t.Helper()
	client, err := raftlock.NewClient(raftlock.WithSocket(o.Socket))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	for end := time.Now().Add(30 * time.Second); ; <-time.After(50 * time.Millisecond) {
		st, err := client.Status(within(t))
		if err == nil && is(st) {
			return
		}
		if time.Now().After(end) {
			t.Fatalf("half a minute later it is not told %s: %+v, %v", what, st, err)
		}
	}
}

// Somebody deletes the data of a running agent. The agent reports this at once. At its
// next start it would begin again with tokens that it gave out before, so it refuses to
// start until a person has decided.
func TestDataDeletedUnderARunningAgent(t *testing.T) {
	o := alone(t)
	first := token(t, o)
	stop := start(t, o)
	awaitStatus(t, o, "that it serves", func(st raftlock.Status) bool { return st.HasQuorum })
	entries, err := os.ReadDir(o.DataDir)
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range entries {
		if err := os.RemoveAll(filepath.Join(o.DataDir, e.Name())); err != nil {
			t.Fatal(err)
		}
	}
	awaitStatus(t, o, "that its data was deleted", func(st raftlock.Status) bool { return strings.Contains(st.Doing, "was deleted") })
	stop()
	if _, err := Open(o); !errors.Is(err, datadir.ErrDeleted) {
		t.Fatalf("it starts again with %v", err)
	}
	if err := os.Remove(filepath.Join(o.DataDir, deletedFile)); err != nil {
		t.Fatal(err)
	}
	if again := token(t, o); again != first {
		t.Errorf("a new server begins with token %d, the first one with %d", again, first)
	}
}

// An agent starts before its disk is mounted. No message may call the disk's locks lost, because the
// cure for that would overwrite them. Changing a symbolic link stands in for the mount.
func TestDiskMountedOverARunningAgent(t *testing.T) {
	o := alone(t)
	mount := func(dir string) { relink(t, o.DataDir, dir) }
	disk := t.TempDir()
	mount(disk)
	before := token(t, o)
	mount(t.TempDir())
	stop := start(t, o)
	awaitStatus(t, o, "that it serves, with all its files", func(st raftlock.Status) bool {
		journal, err := os.Stat(filepath.Join(o.DataDir, "raft", "journal"))
		return st.HasQuorum && err == nil && journal.Size() > 0
	})
	mount(disk)
	awaitStatus(t, o, "that its directory was replaced", func(st raftlock.Status) bool { return strings.Contains(st.Doing, "was replaced") })
	stop()
	mark := filepath.Join(o.DataDir, deletedFile)
	if _, err := Open(o); !errors.Is(err, datadir.ErrReplaced) || !strings.Contains(err.Error(), "delete "+mark) || strings.Contains(err.Error(), "lost") {
		t.Fatalf("it starts again with %v", err)
	}
	if err := os.Remove(mark); err != nil {
		t.Fatal(err)
	}
	if after := token(t, o); after <= before {
		t.Errorf("the disk had token %d, and the agent goes on with %d", before, after)
	}
}

// The agent stops before its next periodic check.
func TestDataDeletedJustBeforeAStop(t *testing.T) {
	for path, want := range map[string]error{".": datadir.ErrDeleted, "raft": datadir.ErrIncomplete, "raft/journal": datadir.ErrIncomplete} {
		t.Run(path, func(t *testing.T) {
			t.Parallel()
			o := alone(t)
			o.Dev = false // --dev skips the last check
			_, stop := runningMember(t, o)
			rename(t, filepath.Join(o.DataDir, path), filepath.Join(t.TempDir(), "aside"))
			stop()
			if _, err := Open(o); !errors.Is(err, want) || !isMarked(o) {
				t.Errorf("it starts again with %v; marked: %t", err, isMarked(o))
			}
		})
	}
}

// A periodic check may see the deletion by chance, so one of several tries is enough.
func TestDevDirectoryStaysDeleted(t *testing.T) {
	for range 5 {
		o := alone(t)
		_, stop := runningMember(t, o)
		rename(t, o.DataDir, filepath.Join(t.TempDir(), "aside"))
		stop()
		if !isMarked(o) {
			return
		}
	}
	t.Error("the directory came back at each stop, want it to stay deleted")
}

// A move to another disk copies the files, and deletes the originals.
func TestSoleVoterStartsFromACopyAsAdvised(t *testing.T) {
	for path, want := range map[string]error{".": datadir.ErrReplaced, "raft": datadir.ErrIncomplete} {
		t.Run(path, func(t *testing.T) {
			t.Parallel()
			o := alone(t)
			before := token(t, o)
			o.Dev = false // --dev skips the last check
			moved, oldDisk, newDisk := filepath.Join(o.DataDir, path), filepath.Join(t.TempDir(), "old"), t.TempDir()
			rename(t, moved, oldDisk)
			if err := os.CopyFS(newDisk, os.DirFS(oldDisk)); err != nil {
				t.Fatal(err)
			}
			relink(t, moved, oldDisk)
			_, stop := runningMember(t, o)
			relink(t, moved, newDisk)
			stop()
			mark := filepath.Join(o.DataDir, deletedFile)
			if _, err := Open(o); !errors.Is(err, want) || !strings.Contains(err.Error(), "put the copy in place, delete "+mark) {
				t.Fatalf("it starts again with %v", err)
			}
			if err := os.Remove(mark); err != nil {
				t.Fatal(err)
			}
			if after := token(t, o); after <= before {
				t.Errorf("the copy had token %d, and the agent goes on with %d", before, after)
			}
		})
	}
}

// relink makes path a symbolic link to target, in one step.
func relink(t *testing.T, path, target string) {
	t.Helper()
	if err := os.Symlink(target, path+".new"); err != nil {
		t.Fatal(err)
	}
	rename(t, path+".new", path)
}
