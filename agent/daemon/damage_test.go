package daemon

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"github.com/raftlock/raftlock/agent/daemon/options"
	"github.com/raftlock/raftlock/consensus/hraft"
)

// token runs an agent, acquires and releases a lock, and returns the lock's fencing
// token.
func token(t *testing.T, o options.Options) uint64 {
	t.Helper()
	defer start(t, o)()
	ctx := within(t)
	s := openSession(ctx, t, o)
	held, err := s.Lock(ctx, "x")
	if err != nil {
		t.Fatal(err)
	}
	n, err := held.Token()
	if err = errors.Join(err, s.Close(ctx)); err != nil {
		t.Fatal(err)
	}
	return n
}

// files returns the contents of all files in a directory, by path.
func files(t *testing.T, dir string) map[string]string {
	t.Helper()
	found := make(map[string]string)
	err := filepath.WalkDir(dir, func(path string, e fs.DirEntry, err error) error {
		if err != nil || e.IsDir() {
			return err
		}
		data, err := os.ReadFile(path)
		found[path] = string(data)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return found
}

// TestDamagedDirectory: if the data of an agent is damaged, the agent names the damaged
// file and says what to do. It does not start as a new server, with new votes, on the
// files that are left.
func TestDamagedDirectory(t *testing.T) {
	whole := alone(t)
	first := token(t, whole)
	start(t, whole)() // this may stop it before it takes its stores
	remove := func(path string) error { return os.RemoveAll(path) }
	empty := func(path string) error { return os.Truncate(path, 0) }
	write := func(text string) func(string) error {
		return func(path string) error { return os.WriteFile(path, []byte(text), 0o600) }
	}
	unreadable := func(path string) error { return errors.Join(os.Remove(path), os.Mkdir(path, 0o700)) }
	for _, c := range []struct {
		name, file string
		damage     func(path string) error
		starts     bool
	}{
		{"no server id", "server-id", remove, false},
		{"an empty server id", "server-id", empty, false},
		{"half a server id", "server-id", write("0123456789abcdef"), false},
		{"another's server id", "server-id", write(strings.Repeat("a", 32)), false},
		{"a server id that cannot be read", "server-id", unreadable, false},
		{"no record", "bootstrap", remove, false},
		{"an empty record", "bootstrap", empty, false},
		{"half a record", "bootstrap", write(`{"version":1,"server_id"`), false},
		{"a record that cannot be read", "bootstrap", unreadable, false},
		{"no Raft", "raft", remove, false},
		{"no log", "raft/raft.db", remove, false},
		{"an empty log", "raft/raft.db", empty, false},
		{"half a log", "raft/raft.db", func(path string) error { return os.Truncate(path, 9000) }, false},
		{"a log that cannot be read", "raft/raft.db", unreadable, false},
		{"half a record that was never renamed", ".bootstrap-123", write("{"), true},
		{"half a snapshot", "raft/snapshots/2-9-1.tmp", func(path string) error { return os.Mkdir(path, 0o700) }, true},
	} {
		t.Run(c.name, func(t *testing.T) {
			o := alone(t)
			if err := os.CopyFS(o.DataDir, os.DirFS(whole.DataDir)); err != nil {
				t.Fatal(err)
			}
			path := filepath.Join(o.DataDir, c.file)
			if err := c.damage(path); err != nil {
				t.Fatal(err)
			}
			if c.starts {
				if next := token(t, o); next <= first {
					t.Errorf("token %d after %d", next, first)
				}
				return
			}
			before := files(t, o.DataDir)
			for range 2 { // a supervisor starts it again
				_, err := Open(o)
				if err == nil {
					t.Fatal("it starts")
				}
				for _, part := range []string{o.DataDir, filepath.Base(path)} {
					if !strings.Contains(err.Error(), part) {
						t.Errorf("the error does not name %s: %v", part, err)
					}
				}
			}
			if after := files(t, o.DataDir); !reflect.DeepEqual(before, after) {
				t.Error("the files were changed")
			}
		})
	}
}

// A snapshot that belongs to root counts as damage, but moving the data away would be the wrong cure.
func TestForbiddenDataIsNotCalledLost(t *testing.T) {
	for cause, lost := range map[error]bool{fs.ErrPermission: false, fs.ErrNotExist: true} {
		got := new(Daemon).advise(errors.Join(hraft.ErrDamaged, cause))
		if strings.Contains(got.Error(), "start with an empty directory") != lost {
			t.Errorf("%v: %v", cause, got)
		}
	}
}
