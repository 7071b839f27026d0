package devagent

import (
	"os"
	"os/exec"
	"os/user"
	"strconv"
	"syscall"
	"testing"
)

// A ServerHome is the temporary directory of a database server. If the tests run as root, it belongs
// to nobody, because the servers refuse to run as root.
type ServerHome struct {
	Dir   string
	t     testing.TB
	owner *syscall.Credential
}

// NewServerHome creates a directory that is deleted when the test ends.
func NewServerHome(t testing.TB) ServerHome {
	t.Helper()
	dir := TempDir(t)
	h := ServerHome{t: t, Dir: dir}
	if os.Getuid() != 0 {
		return h
	}
	nobody, err := user.Lookup("nobody")
	Must(t, err)
	uid, _ := strconv.Atoi(nobody.Uid)
	gid, _ := strconv.Atoi(nobody.Gid)
	Must(t, os.Chown(dir, uid, gid))
	h.owner = &syscall.Credential{Uid: uint32(uid), Gid: uint32(gid)}
	return h
}

// Command returns a command that runs in the directory, as its owner.
func (h ServerHome) Command(args ...string) *exec.Cmd {
	cmd := exec.Command(args[0], args[1:]...)
	cmd.Dir, cmd.Env, cmd.SysProcAttr = h.Dir, []string{"PATH=" + os.Getenv("PATH")}, &syscall.SysProcAttr{Credential: h.owner}
	return cmd
}

// Run runs such a command, which has to succeed.
func (h ServerHome) Run(args ...string) {
	h.t.Helper()
	Output(h.t, h.Command(args...))
}
