package datadir

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
)

func TestSmallFiles(t *testing.T) {
	d, err := Open(filepath.Join(t.TempDir(), "a", "b"))
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = d.Close() }()
	if got, err := d.Load("k"); got != nil || err != nil {
		t.Errorf("never saved: %q, %v", got, err)
	}
	for _, want := range []string{"one", "", "three"} {
		if err := d.Save("k", []byte(want)); err != nil {
			t.Fatal(err)
		}
		if got, err := d.Load("k"); got == nil || string(got) != want || err != nil {
			t.Errorf("%q was saved: %q, %v", want, got, err)
		}
	}
	if info, err := os.Stat(d.path); err != nil || info.Mode().Perm() != 0o700 {
		t.Errorf("others may look: %v, %v", info.Mode(), err)
	}
}

func TestMarks(t *testing.T) {
	for _, c := range []struct {
		name, recovery string
		oldRelease     bool
		want           error
	}{
		{"files are gone", "", false, ErrIncomplete},
		{"a recovery replaces them", `{"version":1,"next":{}}`, false, nil},
		{"the mark of an older release", "", true, ErrDeleted},
	} {
		d, err := Open(t.TempDir())
		if err != nil {
			t.Fatal(err)
		}
		err = d.mark(nil)
		if c.oldRelease {
			write(t, d.File(deletedFile), "Data was deleted here while its agent ran.\n")
		}
		if c.recovery != "" {
			write(t, d.File("recovery"), c.recovery)
		}
		if got := d.unmarked(); errors.Join(err, d.Close()) != nil || !errors.Is(got, c.want) {
			t.Errorf("%s: got %v, want %v (%v)", c.name, got, c.want, err)
		}
	}
}

func write(t *testing.T, path, text string) {
	t.Helper()
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}
