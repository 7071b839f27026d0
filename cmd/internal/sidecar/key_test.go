package sidecar

import (
	"bytes"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

func TestKeyNewMakesAKeyFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "cluster.key")
	for range 2 { // as with > and then >>
		file, err := os.OpenFile(path, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
		if err != nil {
			t.Fatal(err)
		}
		cmd := bare()
		cmd.SetOut(file)
		cmd.SetArgs([]string{"key", "new"})
		if status := execute(t.Context(), cmd); status != 0 {
			t.Fatalf("exit status %d", status)
		}
		if err := file.Close(); err != nil {
			t.Fatal(err)
		}
	}
	if info, err := os.Stat(path); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("the file's mode is %v, %v", info.Mode(), err)
	}

	var out, errs bytes.Buffer
	show := func() int {
		out.Reset()
		errs.Reset()
		cmd := bare()
		cmd.SetOut(&out)
		cmd.SetErr(&errs)
		cmd.SetArgs([]string{"key", "show", path})
		return execute(t.Context(), cmd)
	}
	if status := show(); status != 0 || !regexp.MustCompile(`^[0-9a-f]{8}\n[0-9a-f]{8}\n$`).Match(out.Bytes()) {
		t.Errorf("key show: exit status %d, %q, %q", status, out.String(), errs.String())
	}
	file, err := os.OpenFile(path, os.O_APPEND|os.O_WRONLY, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	if _, err := io.WriteString(file, "rlk1:half"); err != nil {
		t.Fatal(err)
	}
	if status := show(); status != exitFailed || !strings.Contains(errs.String(), "line 3 has 9 characters") || out.Len() > 0 {
		t.Errorf("key show of a damaged file: exit status %d, %q, %q", status, out.String(), errs.String())
	}
}

func TestKeyNewExamplesKeepAnExistingKey(t *testing.T) {
	cmd, _, err := newKey().Find([]string{"new"})
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	for _, key := range []string{"first", "second"} {
		sh := exec.CommandContext(t.Context(), "sh", "-c", strings.ReplaceAll(cmd.Example, "raftlock-sidecar key new", "echo "+key))
		sh.Dir = dir
		if out, err := sh.CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
	}
	const want = "first\nfirst\nsecond\n" // the second run only appends
	if got, err := os.ReadFile(filepath.Join(dir, "cluster.key")); string(got) != want {
		t.Errorf("the file has %q, want %q: %v", got, want, err)
	}
}

func TestKeyNewKeepsTheKeyOfAFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "cluster.key")
	var ids [2]string
	for i := range ids {
		if code, stdout, stderr := try(nil, "", "key", "new", path); code != 0 || stdout+stderr != "" {
			t.Fatalf("key new: exit status %d, %q, %q", code, stdout, stderr)
		}
		_, ids[i], _ = try(nil, "", "key", "show", path)
	}
	if strings.Count(ids[0], "\n") != 1 || ids[1] != ids[0] {
		t.Errorf("the file had the keys %q, and then %q", ids[0], ids[1])
	}
	if info, err := os.Stat(path); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("the file's mode is %v, %v", info.Mode(), err)
	}
}
