package cleanup

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	raftlock "github.com/raftlock/raftlock/sdk/go"
	"github.com/raftlock/raftlock/tests/helpers/devagent"
)

// withFiles returns a directory with the programs, whose agent may open only so many files.
func withFiles(t *testing.T, files int) string {
	dir := t.TempDir()
	// The script is written by another process: a fork of this one could keep it open, and busy.
	script := fmt.Sprintf("#!/bin/sh\nulimit -n %d && exec %s/raftlock-sidecar \"$@\"\n", files, bin)
	must(t, exec.Command("sh", "-c", `printf %s "$1" >"$0" && chmod +x "$0"`, filepath.Join(dir, "raftlock-sidecar"), script).Run())
	must(t, os.Symlink(filepath.Join(bin, "raftlock"), filepath.Join(dir, "raftlock")))
	return dir
}

// hello opens a session of JSON lines, and returns the connection and the first answer.
func (h host) hello(n int) (*net.UnixConn, string) {
	conn, err := net.DialUnix("unix", nil, &net.UnixAddr{Name: h.Socket})
	must(h.t, err)
	h.t.Cleanup(func() { _ = conn.Close() })
	_ = conn.SetDeadline(time.Now().Add(patience))
	fmt.Fprintf(conn, `{"op":"hello","id":1,"key":"%040d","ttl_ms":3600000,"now":0}`+"\n", n)
	answer, err := bufio.NewReader(conn).ReadString('\n')
	must(h.t, err)
	return conn, answer
}

// tellsEverybody checks that the agent's reason for a refusal reaches the user of each client.
func (h host) tellsEverybody(why string) {
	t := h.t
	conn, answer := h.hello(-1)
	if !strings.Contains(answer, why) {
		t.Errorf("JSON lines: %s", answer)
	}
	must(t, conn.Close())
	h.cli("status", 2, why)
	h.cli("acquire x --owner me", 75, why)
	h.cli("run --try x -- true", 75, why)
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
	defer cancel()
	if _, err := h.Client.Session(ctx); !errors.Is(err, raftlock.ErrRateLimited) || !strings.Contains(err.Error(), why) {
		t.Errorf("Go: %v", err)
	}
	t.Run("Python", func(t *testing.T) {
		python, env := devagent.Python(t, "../..")
		cmd := exec.Command(python, "-c", `import raftlock
client = raftlock.Client()
for call in client.status, lambda: client.lock("x", timeout=2):
    try: call()
    except raftlock.RaftLockError as err: print(err)`)
		cmd.Env = append(h.Env(), env...)
		var warnings strings.Builder
		cmd.Stderr = &warnings
		if out, err := cmd.Output(); err != nil || strings.Count(string(out), why) != 2 {
			t.Errorf("%v: %s%s", err, out, &warnings)
		}
	})
}

func TestLeakedConnections(t *testing.T) {
	t.Parallel()
	h := host{devagent.Start(t, withFiles(t, 256)), t}
	const limit = 256 / 4 * 3 / 4
	var leaked []net.Conn
	for n := 0; len(leaked) < limit; n++ {
		if conn, answer := h.hello(n); !strings.Contains(answer, "RATE_LIMITED") { // an earlier client may not be gone yet
			leaked = append(leaked, conn)
		}
	}
	h.tellsEverybody(fmt.Sprintf("of them from pid %d; the limit is this low because the agent may open only 256 files", os.Getpid()))
	for _, conn := range leaked {
		must(t, conn.Close())
	}
	h.cli("run --wait 1m x -- true", 0, "")
}

func TestOutOfDescriptors(t *testing.T) {
	t.Parallel()
	h := host{devagent.Start(t, bin), t}
	conn, _ := h.hello(0)
	raw, err := conn.SyscallConn()
	must(t, err)
	var agent *unix.Ucred
	must(t, raw.Control(func(fd uintptr) { agent, err = unix.GetsockoptUcred(int(fd), unix.SOL_SOCKET, unix.SO_PEERCRED) }))
	must(t, err)
	var was unix.Rlimit
	must(t, unix.Prlimit(int(agent.Pid), unix.RLIMIT_NOFILE, nil, &was))
	// Far below the limit on connections for which the agent has planned.
	must(t, unix.Prlimit(int(agent.Pid), unix.RLIMIT_NOFILE, &unix.Rlimit{Cur: 64, Max: was.Max}, nil))
	for n := 1; n < 64; n++ { // far more than fit, because the agent uses some descriptors only for a moment
		conn, answer := h.hello(n)
		if strings.Contains(answer, "RATE_LIMITED") {
			must(t, conn.Close())
		}
	}
	h.tellsEverybody("too many open files; it may open 64 files")
	must(t, unix.Prlimit(int(agent.Pid), unix.RLIMIT_NOFILE, &was, nil))
	h.cli("run --wait 1m x -- true", 0, "")
}
