package daemon

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/raftlock/raftlock/agent/daemon/datadir"
	"github.com/raftlock/raftlock/agent/daemon/options"
	raftlock "github.com/raftlock/raftlock/sdk/go"
	"github.com/raftlock/raftlock/tests/helpers/needs"
)

// The names of files in a data directory.
const deletedFile, memberFile, serverIDFile = "deleted", "member", "server-id"

// neededFiles are what a start needs of a member that has taken no snapshot.
var neededFiles = []string{"server-id", "bootstrap", "raft/raft.db", "raft/journal"}

// runningMember starts a sole voter, and waits until it has all its files.
func runningMember(t *testing.T, o options.Options) (d *Daemon, stop func()) {
	t.Helper()
	d, stop = running(t, o)
	awaitStatus(t, o, "that it serves, with its journal", func(st raftlock.Status) bool {
		return isHealthy(st) && len(d.raftStores.Load().OpenFiles()) == 2
	})
	return d, stop
}

func isMarked(o options.Options) bool {
	_, err := os.Stat(filepath.Join(o.DataDir, deletedFile))
	return err == nil
}

// The test has a watch of its own, so that it need not wait. The agent's watch also writes and removes the mark, so
// only the faults are compared.
func TestDataWatchNamesWhatAStartNeeds(t *testing.T) {
	o := alone(t)
	d, _ := runningMember(t, o)
	w, aside := newDataWatch(d), filepath.Join(t.TempDir(), "aside")
	for _, name := range append(neededFiles, memberFile) {
		rename(t, d.data.File(name), aside)
		err := w.CheckAndMark()
		if needed := name != memberFile; (err != nil) != needed || needed && !strings.Contains(err.Error(), "has lost "+name+" (deleted") {
			t.Errorf("without %s: %v", name, err)
		}
		rename(t, aside, d.data.File(name))
		if err := w.CheckAndMark(); err != nil {
			t.Errorf("with %s back: %v", name, err)
		}
	}
	for id, right := range map[string]bool{strings.Repeat("a", 32): false, d.agent.ServerID(): true} {
		write(t, aside, id)
		rename(t, aside, d.data.File(serverIDFile))
		if err := w.CheckAndMark(); (err == nil) != right {
			t.Errorf("with a new file that has the server id %s: %v", id, err)
		}
	}
}

// A cleaner of old files spares only LOCK, which the agent keeps writing.
func TestCleanerOfOldFiles(t *testing.T) {
	needs.Slow(t)
	t.Parallel()
	o := alone(t)
	o.Telemetry = withMetrics(t)
	d, stop := runningMember(t, o)
	aside := t.TempDir()
	move := func(from, to string) {
		for _, name := range []string{"server-id", "bootstrap", "member", "raft"} {
			rename(t, filepath.Join(from, name), filepath.Join(to, name))
		}
	}
	move(o.DataDir, aside)
	awaitRestartProblem(t, o, neededFiles...)
	old := time.Now().Add(-time.Hour)
	if err := os.Chtimes(d.data.File(deletedFile), old, old); err != nil {
		t.Fatal(err)
	}
	awaitStatus(t, o, "anything, while the mark stays young", func(raftlock.Status) bool {
		mark, err := os.Stat(d.data.File(deletedFile))
		return err == nil && mark.ModTime().After(old.Add(time.Minute))
	})
	move(aside, o.DataDir)
	awaitStatus(t, o, "that it is healthy", func(st raftlock.Status) bool { return isHealthy(st) && !isMarked(o) })

	move(o.DataDir, aside)
	awaitStatus(t, o, "anything, and marks its directory", func(raftlock.Status) bool { return isMarked(o) })
	stop()
	if _, err := Open(o); !errors.Is(err, datadir.ErrIncomplete) || !strings.Contains(err.Error(), "raft/raft.db") {
		t.Fatalf("it starts again with %v", err)
	}
}

// The mark for single files goes with the rest of the directory, so the agent must write another.
func TestDirectoryIsDeletedInTwoSteps(t *testing.T) {
	o := alone(t)
	d, stop := runningMember(t, o)
	w := newDataWatch(d)
	for _, path := range []string{d.data.RaftDir(), o.DataDir} {
		rename(t, path, filepath.Join(t.TempDir(), "aside"))
		_ = w.CheckAndMark()
	}
	stop()
	if _, err := Open(o); !errors.Is(err, datadir.ErrDeleted) {
		t.Errorf("it starts again with %v", err)
	}
}

// A file can also come back while the agent is stopped. A copy may lack the last writes.
func TestMarkEndsAtAStartOnlyForTheSameFile(t *testing.T) {
	for _, name := range neededFiles[2:] {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			o := alone(t)
			first := token(t, o)
			d, stop := runningMember(t, o)
			path, aside := d.data.File(name), filepath.Join(t.TempDir(), "aside")
			rename(t, path, aside)
			_ = newDataWatch(d).CheckAndMark()
			stop()
			content, err := os.ReadFile(aside)
			if err != nil {
				t.Fatal(err)
			}
			write(t, path, string(content))
			if _, err := Open(o); !errors.Is(err, datadir.ErrIncomplete) || !strings.Contains(fmt.Sprint(err), name) {
				t.Fatalf("with a copy, it starts with %v", err)
			}
			rename(t, aside, path)
			if next := token(t, o); next <= first || isMarked(o) {
				t.Errorf("token %d after %d; marked: %t", next, first, isMarked(o))
			}
		})
	}
}
