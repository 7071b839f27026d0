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
	must(t, err)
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
	must(t, err)
	return keys, far
}
