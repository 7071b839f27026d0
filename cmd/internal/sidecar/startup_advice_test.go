package sidecar

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/raftlock/raftlock/internal/storage"
)

func pathError(path string, errno syscall.Errno) error {
	return fmt.Errorf("start: %w", &fs.PathError{Op: "open", Path: path, Err: errno})
}

func TestWhatToDo(t *testing.T) {
	const stranger = 54321 // has no name, and owns no file
	dir, audit, key := t.TempDir(), written(t, ""), written(t, "")
	raft := filepath.Join(dir, "raft")
	if err := os.Mkdir(raft, 0o700); err != nil {
		t.Fatal(err)
	}
	owner := os.Geteuid()
	if owner == 0 { // root's files get other advice
		owner = stranger + 1
		for _, path := range []string{dir, raft, audit} {
			if err := os.Chown(path, owner, -1); err != nil {
				t.Fatal(err)
			}
		}
	}
	belongs := " belongs to " + userName(owner) + ", but the agent runs as 54321"
	byHand := installation{uid: stranger, dataDir: dir}
	unit := installation{uid: stranger, systemd: true, dataDir: dir, auditLog: audit, sockets: []string{"/run/a.sock"}}
	first := installation{uid: stranger, dataDir: filepath.Join(t.TempDir(), "new")}
	keep := "keep the directory " + dir
	restart := []string{"systemctl restart raftlock.socket", "RuntimeDirectory="}
	bind := os.NewSyscallError("bind", syscall.EACCES)

	for _, c := range []struct {
		name     string
		in       installation
		err      error
		want     []string
		unwanted string
	}{
		{"an ordinary user", first, pathError(first.dataDir, syscall.EACCES), []string{"--dev", "systemctl start raftlock", "--data-dir", "--socket"}, "chown"},
		{"the agent needs no root", byHand, pathError("/var/lib/raftlock", syscall.EACCES), nil, "as root"},
		{"the service's data, by hand", byHand, pathError(dir, syscall.EPERM), []string{"systemctl start raftlock"}, "chown"},
		{"root's data, by hand", installation{uid: stranger, dataDir: "/usr"}, pathError("/usr", syscall.EPERM), []string{"belongs to root", "If only this agent uses", "chown"}, "as root"},
		{"a socket", byHand, &net.OpError{Op: "listen", Net: "unix", Err: bind}, []string{"--socket"}, "chown"},
		{"systemd's socket", unit, &net.OpError{Op: "dial", Net: "unix", Err: syscall.EACCES}, restart, "owner"},
		{"a socket's lock", unit, pathError("/run/a.sock.lock", syscall.EACCES), restart, "owner"},
		{"a socket's read-only directory", unit, pathError("/run/a.sock.lock", syscall.EROFS), restart, "ProtectSystem"},
		{"a low port", unit, &net.OpError{Op: "listen", Net: "tcp", Err: bind}, []string{"below 1024"}, "owner"},
		{"a read-only mount", first, pathError(first.dataDir, syscall.EROFS), []string{"read-only", "mount"}, "systemctl"},
		{"a read-only first start", first, pathError(first.dataDir, syscall.EROFS), []string{"mount a writable", "--data-dir"}, "keep"},
		{"data on a read-only mount", byHand, pathError(dir, syscall.EROFS), []string{keep}, "--data-dir"},
		{"data under a read-only unit", unit, pathError(dir, syscall.EROFS), []string{keep, "ReadWritePaths=" + dir}, "Create a directory"},
		{"forbidden data", byHand, pathError(dir, syscall.EACCES), []string{keep}, "--data-dir"},
		{"a read-only socket beside data", byHand, pathError("/run/a.sock.lock", syscall.EROFS), []string{"--socket"}, "--data-dir"},
		{"an I/O error", byHand, pathError(raft, syscall.EIO), []string{keep, "dmesg"}, "empty"},
		{"a quota", byHand, &os.LinkError{Op: "rename", New: raft, Err: syscall.EDQUOT}, []string{keep, "quota"}, "recover.md"},
		{"a full disk of which a library kept only the text", byHand, storage.Mark(errors.New(`err: "write journal: no space left on device"`)), []string{keep, "df -h", "df -i"}, "dmesg"},
		{"a limit on the size of files", byHand, storage.Mark(errors.New("file resize error: truncate raft.db: file too large")), []string{keep, "LimitFSIZE"}, "dmesg"},
		{"no memory for mmap", byHand, storage.Mark(syscall.ENOMEM), []string{keep, "memory"}, "recover.md"},
		{"read-only data", unit, pathError(raft, syscall.EROFS), []string{"ProtectSystem", "ReadWritePaths=" + dir}, "mount"},
		{"a read-only parent", unit, pathError(filepath.Dir(dir), syscall.EROFS), []string{"ReadWritePaths=" + dir}, "audit"},
		{"a read-only audit log", unit, pathError(audit, syscall.EROFS), []string{"ReadWritePaths=", "/var/log/raftlock"}, dir},
		{"another user's data", unit, pathError(raft, syscall.EPERM), []string{raft + belongs, "chown -R 54321 " + dir + "/"}, "systemctl start"},
		{"a file in another user's directory", unit, pathError(raft+"/a/b", syscall.EACCES), []string{raft + belongs}, "systemctl start"},
		{"another user's audit log", unit, pathError(audit, syscall.EACCES), []string{audit + belongs, "chown 54321 " + audit}, "-R"},
		{"a key, which others may need", unit, pathError(key, syscall.EACCES), []string{"runs as 54321", "ProtectHome"}, "chown"},
		{"a missing data directory", installation{uid: stranger, systemd: true, dataDir: dir + "/new"}, pathError(dir+"/new", syscall.EACCES), []string{"directories above"}, "chown"},
		{"a wrong mode", installation{uid: owner, systemd: true, dataDir: dir}, pathError(raft, syscall.EACCES), []string{"mode"}, "chown"},
	} {
		got := c.in.whatToDo(c.err)
		for _, want := range c.want {
			if !strings.Contains(got, want) {
				t.Errorf("%s: %q lacks %q", c.name, got, want)
			}
		}
		if strings.Contains(got, c.unwanted) {
			t.Errorf("%s: %q has %q", c.name, got, c.unwanted)
		}
	}
	if got := unit.whatToDo(os.ErrNotExist); got != "" {
		t.Error(got)
	}
}
