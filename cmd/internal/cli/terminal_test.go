package cli

import (
	"bufio"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// terminal is a pseudo terminal in which a shell runs a script.
type terminal struct {
	t      *testing.T
	keys   *os.File
	screen *bufio.Reader
	cmd    *exec.Cmd
}

// openTerminal returns both ends of a new pseudo terminal. The caller closes far.
func openTerminal(t *testing.T) (keys, far *os.File) {
	t.Helper()
	keys, err := os.OpenFile("/dev/ptmx", os.O_RDWR|syscall.O_NOCTTY, 0)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = keys.Close() })
	raw, err := keys.SyscallConn() // Fd would make the file blocking, and its deadlines useless
	if err != nil {
		t.Fatal(err)
	}
	var number uint32
	var unlocking, asking error
	err = raw.Control(func(fd uintptr) {
		unlocking = unix.IoctlSetPointerInt(int(fd), unix.TIOCSPTLCK, 0)
		number, asking = unix.IoctlGetUint32(int(fd), unix.TIOCGPTN)
	})
	if err := errors.Join(err, unlocking, asking); err != nil {
		t.Fatal(err)
	}
	far, err = os.OpenFile(fmt.Sprintf("/dev/pts/%d", number), os.O_RDWR|syscall.O_NOCTTY, 0)
	if err != nil {
		t.Fatal(err)
	}
	return keys, far
}

// typeIn starts a shell in a login session and a terminal of its own. The shell runs the
// script, in which the command raftlock runs the program, with this socket.
func typeIn(t *testing.T, socket, script string) *terminal {
	t.Helper()
	keys, far := openTerminal(t)
	defer far.Close()
	self := testProgram(t)
	// bash can set argv[0]. With -m, each job gets its own process group, and the
	// terminal when it is in the foreground.
	script = fmt.Sprintf("raftlock() { ( exec -a raftlock %q --socket %q \"$@\" ); }\n%s", self, socket, script)
	tt := &terminal{t: t, keys: keys, screen: bufio.NewReader(keys), cmd: exec.CommandContext(patient(t), "bash", "-m", "-c", script)}
	tt.cmd.Stdin, tt.cmd.Stdout, tt.cmd.Stderr = far, far, far
	tt.cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Setctty: true}
	if err := tt.cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = tt.cmd.Process.Kill(); _ = tt.cmd.Wait() })
	return tt
}

func (tt *terminal) until(words string) {
	tt.t.Helper()
	if err := tt.keys.SetReadDeadline(time.Now().Add(patience)); err != nil {
		tt.t.Log(err) // the read then ends with the shell's own timeout
	}
	var seen strings.Builder
	for {
		line, err := tt.screen.ReadString('\n')
		seen.WriteString(line)
		if strings.Contains(line, words) {
			return
		}
		if err != nil {
			tt.t.Fatalf("no %q on the screen: %v\n%s", words, err, seen.String())
		}
	}
}

func (tt *terminal) press(key string) {
	tt.t.Helper()
	if _, err := tt.keys.WriteString(key); err != nil {
		tt.t.Fatal(err)
	}
}

const (
	ctrlC = "\x03"
	ctrlZ = "\x1a"
)

func TestRunTellsAPersonWhatItWaitsFor(t *testing.T) {
	t.Parallel()
	a, socket := startAgent(t)
	a.OtherTakes("a")
	tt := typeIn(t, socket, `
set +m; trap : INT # or the shell would end with the command
raftlock run a -- true
echo "status $?"`)
	tt.until(`waiting for "a": held by "stranger" on "fake" with token 1 in exclusive mode, 1 in the queue`)
	tt.press(ctrlC)
	tt.until("status 130")
}

// Ctrl-C ends a script also while it waits for a lock.
func TestCtrlCEndsAScriptThatWaits(t *testing.T) {
	t.Parallel()
	for _, command := range []string{"run a -- true", "hold --pid $$ --wait 1m a", "acquire --owner me --wait 1m a"} {
		a, socket := startAgent(t)
		a.OtherTakes("a")
		tt := typeIn(t, socket, `
set +m; trap : INT
(raftlock `+command+`; exit 0)
echo "status $?"`)
		tt.until(`waiting for "a"`)
		tt.press(ctrlC)
		tt.until("status 130")
	}
}
