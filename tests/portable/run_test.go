//go:build linux

package portable

import (
	"bufio"
	"fmt"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

func TestRun(t *testing.T) {
	a := startAgent(t)
	for _, c := range []struct {
		name, script string
		status       int
		says, output string
	}{
		{"status", `raftlock run $x -- sh -c 'exit 3'`, 3, "", ""},
		{"no such command", `raftlock run $x -- no-such-command`, 127, "PATH", ""},
		{"no agent", `raftlock --socket nothing run --try $x -- true`, 69, "no agent", ""},
		{"nested", `raftlock run $x -- raftlock run $x -- true`, 64, "would wait for ever", ""},
		{"a leftover that ends", `raftlock run $x -- sh -c '(sleep 0.3; echo child) &'; echo next`, 0, "", "child\nnext\n"},
		{"a leftover that stays", `raftlock run --stop-timeout 50ms $x -- sh -c 'sleep 60 & exit 5'`, 5, "stopping process group", ""},
		{"too long", `raftlock run --hold-at-most 300ms $x -- sleep 60`, 76, "--hold-at-most", ""},
		{"revoked", `raftlock run --stop-timeout 50ms $x -- sh -c 'trap "" TERM; sleep 60 & raftlock admin force-release --yes $x >/dev/null; wait'`, 76, "was killed", ""},
		{"TERM", `raftlock run $x -- sh -c 'sleep 60 & kill $PPID; wait'`, 143, "", ""},
		{"TERM while waiting", `raftlock run $x -- sh -c 'RAFTLOCK_RUNS= raftlock run $x -- echo started &
			until [ "$(raftlock ls --contested $x | grep -c $x)" != 0 ]; do sleep 0.05; done; kill $!; wait $!'`, 143, "", ""},
		{"single child", `raftlock run --single-child $x -- sh -c 'cd $(mktemp -d); trap "echo master; touch hup" HUP; (until [ -e hup ]; do sleep 0.05; done; rm -r $PWD; echo worker) & kill -HUP $PPID; wait; wait'`, 0, "", "master\nworker\n"},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			lock := strings.ReplaceAll(c.name, " ", "-")
			if got := start(t, a, "export x="+lock+"; "+c.script).ends(c.status, c.says); got != c.output {
				t.Errorf("got %q, want %q", got, c.output)
			}
		})
	}
}

func TestRunStopsItsCommandWithoutRenewals(t *testing.T) {
	a := startAgent(t)
	agent := start(t, a, "exec raftlock-sidecar --test")
	_, socket, _ := strings.Cut(agent.line(), `"socket":"`)
	socket, _, _ = strings.Cut(socket, `"`)
	holder := start(t, a, "raftlock --socket "+socket+" run --ttl 4s x -- sh -c 'sleep 60 & echo began; wait'")
	holder.line()
	_, _ = fmt.Fprintln(agent.in, `{"do":"disconnect"}`)
	holder.ends(76, "not renewed in time")
	_ = agent.in.Close()
	agent.ends(0, "")
}

// The command gets the terminal when it reads from it, survives Ctrl-Z, and gives the terminal back.
func TestRunOnATerminal(t *testing.T) {
	a := startAgent(t)
	keys, far := openTerminal(t)
	cmd := shell(t, a, `raftlock run x -- sh -c 'echo first; read x; echo "second $x"; read x; echo "third $x"'; read x; echo "shell $x"
		raftlock run x -- sh -c 'echo idle; exec sleep 60'; echo Ctrl-C did not end the script`)
	cmd.Stdin, cmd.Stdout, cmd.Stderr, cmd.SysProcAttr.Setctty = far, far, far, true
	err := cmd.Start()
	if _ = far.Close(); err != nil {
		t.Fatal(err)
	}
	screen := bufio.NewScanner(keys)
	for _, step := range [][2]string{{"first", "a\n"}, {"second a", "\x1ab\n"}, {"third b", "c\n"}, {"shell c", ""}, {"idle", "\x03"}} {
		for screen.Scan() && !strings.Contains(screen.Text(), step[0]) {
		}
		if _, err := keys.WriteString(step[1]); err != nil || screen.Err() != nil {
			t.Fatalf("no line %q: %v, %v", step[0], screen.Err(), err)
		}
	}
	_ = cmd.Wait()
	if got := cmd.ProcessState.Sys().(syscall.WaitStatus).Signal(); got != syscall.SIGINT {
		t.Errorf("the script ended with %v", cmd.ProcessState)
	}
}

func openTerminal(t *testing.T) (keys, far *os.File) {
	t.Helper()
	fd, err := unix.Open("/dev/ptmx", unix.O_RDWR|unix.O_NOCTTY|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
	if err != nil {
		t.Fatal(err)
	}
	keys = os.NewFile(uintptr(fd), "keys")
	t.Cleanup(func() { _ = keys.Close() })
	_ = keys.SetReadDeadline(time.Now().Add(patience))
	number, err := unix.IoctlGetUint32(fd, unix.TIOCGPTN)
	if err == nil {
		err = unix.IoctlSetPointerInt(fd, unix.TIOCSPTLCK, 0)
	}
	if err == nil {
		far, err = os.OpenFile(fmt.Sprintf("/dev/pts/%d", number), os.O_RDWR|unix.O_NOCTTY, 0)
	}
	if err != nil {
		t.Fatal(err)
	}
	return keys, far
}
