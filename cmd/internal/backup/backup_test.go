package backup

import (
	"bytes"
	"errors"
	"io"
	"os"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/raftlock/raftlock/fsm"
	"github.com/raftlock/raftlock/fsm/command"
)

// aBackup returns a backup with this many locks.
func aBackup(t *testing.T, locks int) []byte {
	t.Helper()
	s := fsm.New()
	for i := range locks {
		entry, err := proto.Marshal(&command.Entry{Format: command.FormatEntry, Term: 1, Commands: []*command.Command{{
			Kind: &command.Command_PlainAcquire{PlainAcquire: &command.PlainAcquire{
				Owner: "alice", Lock: strings.Repeat("x", i+1), TtlNanos: uint64(time.Minute), Identity: "uid:1",
			}},
		}}})
		if err != nil {
			t.Fatal(err)
		}
		s.Apply(s.Index()+1, 1, entry)
	}
	var b bytes.Buffer
	if err := s.View().Snapshot(&b); err != nil {
		t.Fatal(err)
	}
	return b.Bytes()
}

func TestRead(t *testing.T) {
	const locks = 150 // more than a page
	c, err := Read(bytes.NewReader(aBackup(t, locks)))
	if err != nil || len(c.Locks) != locks || c.Index != locks || c.Token != locks || c.Sessions != 0 {
		t.Fatalf("got %+v, %v", c, err)
	}
	if l := c.Locks[2]; l.Name != "xxx" || l.Token != 3 || l.Owner != "alice" || l.Session != "" || l.TTL != time.Minute {
		t.Errorf("got %+v", l)
	}
}

// If a save fails, the directory is as it was before.
func TestSaveIsWholeOrNothing(t *testing.T) {
	good := aBackup(t, 3)
	broken := errors.New("the agent is gone")
	for name, c := range map[string]struct {
		existing string
		replace  bool
		from     io.Reader
		want     error
	}{
		"new":                {from: bytes.NewReader(good)},
		"replaced":           {existing: "old", replace: true, from: bytes.NewReader(good)},
		"exists":             {existing: "old", from: bytes.NewReader(good), want: ErrExists},
		"breaks off":         {existing: "old", replace: true, from: io.MultiReader(bytes.NewReader(good[:50]), failing{broken}), want: broken},
		"cut":                {from: bytes.NewReader(good[:len(good)-1]), want: ErrDamaged},
		"something else":     {from: strings.NewReader("hello, I am no backup"), want: ErrDamaged},
		"of a later version": {from: strings.NewReader("raftlock fsm 9\nand so on"), want: ErrLater},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			path := filepath.Join(dir, "locks.snap")
			if c.existing != "" {
				if err := os.WriteFile(path, []byte(c.existing), 0o644); err != nil {
					t.Fatal(err)
				}
			}
			index, err := Save(path, c.replace, c.from)
			want := c.existing
			if c.want == nil {
				want = string(good)
			}
			if !errors.Is(err, c.want) || err == nil && index != 3 {
				t.Errorf("index %d, %v, want %v", index, err, c.want)
			}
			if got, _ := os.ReadFile(path); string(got) != want {
				t.Errorf("the file has %d bytes, want %d", len(got), len(want))
			}
			files, err := os.ReadDir(dir)
			if err != nil || len(files) > 1 || len(files) == 1 && want == "" {
				t.Errorf("left over: %v, %v", files, err)
			}
			if info, err := os.Stat(path); c.want == nil && (err != nil || info.Mode().Perm() != 0o600) {
				t.Errorf("others may read it: %v, %v", info.Mode(), err)
			}
		})
	}
}

type failing struct{ err error }

func (f failing) Read([]byte) (int, error) { return 0, f.err }

// Not even --force may replace a directory or a device.
func TestSaveReplacesOnlyFiles(t *testing.T) {
	dir := t.TempDir()
	if err := os.Symlink("/dev/null", filepath.Join(dir, "link")); err != nil {
		t.Fatal(err)
	}
	if err := os.Mkdir(filepath.Join(dir, "folder"), 0o755); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"link", "folder"} {
		if _, err := Save(filepath.Join(dir, name), true, bytes.NewReader(aBackup(t, 1))); err == nil {
			t.Errorf("%s was replaced", name)
		}
	}
}

// A limit on the size of files stands for a full disk.
func TestSaveOnAFullDisk(t *testing.T) {
	var before syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_FSIZE, &before); err != nil {
		t.Fatal(err)
	}
	signal.Ignore(syscall.SIGXFSZ)
	defer signal.Reset(syscall.SIGXFSZ)
	if err := syscall.Setrlimit(syscall.RLIMIT_FSIZE, &syscall.Rlimit{Cur: 1000, Max: before.Max}); err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	_, err := Save(filepath.Join(dir, "locks.snap"), false, bytes.NewReader(aBackup(t, 100)))
	if e := syscall.Setrlimit(syscall.RLIMIT_FSIZE, &before); e != nil {
		t.Fatal(e)
	}
	if !errors.Is(err, syscall.EFBIG) {
		t.Errorf("got %v", err)
	}
	if files, err := os.ReadDir(dir); err != nil || len(files) > 0 {
		t.Errorf("left over: %v, %v", files, err)
	}
}

func TestProgress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var screen bytes.Buffer
		p := NewProgress(&screen, 10e6)
		for range 4 {
			_, _ = p.Write(make([]byte, 1e6))
		}
		p.Close()
		if screen.Len() > 0 {
			t.Errorf("a short copy has a bar: %q", screen.String())
		}
		time.Sleep(time.Second)
		for range 50 { // within one moment
			_, _ = p.Write(make([]byte, 2e4))
		}
		p.Close()
		if got, want := screen.String(), "\r 40% [============                  ] 4.0 of 10.0 MB\r\x1b[K"; got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	})
}
