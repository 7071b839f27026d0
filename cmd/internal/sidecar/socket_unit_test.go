//go:build linux || darwin

package sidecar

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/raftlock/raftlock/agent/daemon/options"
)

// A package's upgrade relies on the check to find what would keep the service from starting.
func TestCheckKnowsTheGroupOfTheUnitsSocket(t *testing.T) {
	defer func(was string) { systemdRoot = was }(systemdRoot)
	systemdRoot = t.TempDir()
	put := func(name, text string) string {
		path := filepath.Join(systemdRoot, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(text), 0o644), os.Chown(path, -1, os.Getegid())); err != nil {
			t.Fatal(err)
		}
		return path
	}
	expect := func(when string, refused bool, gid int, more ...string) {
		t.Helper()
		code, _, errs := try(nil, "", append([]string{"config", "check", "--expect", "1", "--socket-group", strconv.Itoa(gid)}, more...)...)
		if (code != 0) != refused || strings.Contains(errs, "systemd has created") != refused {
			t.Errorf("%s: got status %d and %q, want a refusal: %t", when, code, errs, refused)
		}
	}
	own, other := os.Getegid(), os.Getegid()+1
	put("usr/lib/systemd/system/raftlock.socket", "[Socket]\nListenStream="+put("first.sock", "")+"\n")
	expect("systemd does not run", false, other)
	put("run/systemd/system/other.service", "")
	expect("the same group", false, own)
	expect("another group", true, other)
	expect("another agent's socket", false, other, "--socket", "/tmp/other.sock")
	put("etc/systemd/system/raftlock.socket.d/path.conf", "[Socket]\nListenStream=\nListenStream = "+filepath.Join(systemdRoot, "moved.sock")+"\n")
	expect("the unit does not run", false, other)
	put("moved.sock", "")
	expect("a drop-in has moved the socket", true, other)
}

func TestCheckTestsTheKeyAgainstTheUnitsGroup(t *testing.T) {
	defer func(was string) { systemdRoot = was }(systemdRoot)
	root, err := os.MkdirTemp("/tmp", "rl") // TMPDIR may be private
	if err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(root)
	systemdRoot = root
	group := cmp.Or(os.Getegid(), 61000) // root's group is not checked
	put := func(name, text string) string {
		path := filepath.Join(root, name)
		if err := errors.Join(os.Chmod(root, 0o755), os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(text), 0o600),
			os.Chown(path, -1, group), os.Chmod(path, 0o640)); err != nil {
			t.Fatal(err)
		}
		return path
	}
	_, key, _ := try(nil, "", "key", "new")
	keyFile := put("key", key)
	put("run/systemd/system/other.service", "")
	expect := func(when string, unitsGroup int, refused bool) {
		t.Helper()
		put("etc/systemd/system/raftlock.socket", "[Socket]\nListenStream="+root+"/moved.sock\nSocketGroup="+strconv.Itoa(unitsGroup)+"\n")
		f := &flags{opt: options.Default()}
		f.opt.KeyFile = keyFile
		err := errors.Join(f.useUnitsSocket(defaultFile), f.opt.Validate())
		if strings.Contains(fmt.Sprint(err), "every application in the socket's group") != refused {
			t.Errorf("%s: got %v, want a refusal: %t", when, err, refused)
		}
	}
	expect("the unit has the key's group", group, true)
	expect("the unit has another group", group+1, false)
	put("moved.sock", "")
	expect("the unit still runs with the key's group", group+1, true)
}
