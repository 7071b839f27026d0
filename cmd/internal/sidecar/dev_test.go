package sidecar

import (
	"bytes"
	"os"
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/raftlock/raftlock/agent/daemon/datadir"
	"github.com/raftlock/raftlock/agent/daemon/options"
)

// "make run" prints the next commands to type, and no log lines that would push them off
// the screen. A second "make run" says how to use the first agent.
func TestDevIsQuietAndHelpsASecondOne(t *testing.T) {
	log, err := os.Create(t.TempDir() + "/log")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = log.Close() }()
	if _, err := os.Stat("/dev/shm"); err == nil {
		t.Setenv("TMPDIR", "/dev/shm") // on a busy disk, the agent would rightly warn of slow writes
	}
	a := startWith(t, log, log, nil)
	over := time.After(inTime)
	for said := false; !said; {
		text, err := os.ReadFile(log.Name())
		select {
		case <-over:
			t.Fatalf("it does not say what to type: %v", err)
		case <-time.After(20 * time.Millisecond):
			said = strings.Contains(string(text), "raftlock run hello")
		}
	}
	second := exec.Command(os.Args[0], "--dev", "--dev-dir", a.dir)
	second.Env = append(os.Environ(), asAgent+"=1")
	var said bytes.Buffer
	second.Stderr = &said
	if err := second.Run(); err == nil || err.Error() != "exit status 1" {
		t.Errorf("a second one: %v", err)
	}
	for _, want := range []string{"running already", "export RAFTLOCK_SOCKET=" + a.socket, "--dev-dir DIR", "kill " + strconv.Itoa(a.cmd.Process.Pid)} {
		if !strings.Contains(said.String(), want) {
			t.Errorf("a second one does not say %q:\n%s", want, said.String())
		}
	}
	a.stops()
	text, err := os.ReadFile(log.Name())
	// If the host or its disk stands still, the agent says so.
	text = regexp.MustCompile(`(?m)^.* msg="(the leader was paused;|the disk hangs:) .*\n`).ReplaceAll(text, nil)
	if err != nil || !strings.HasPrefix(string(text), "A RaftLock of one host") || strings.Contains(string(text), "level=") {
		t.Errorf("%v, it says:\n%s", err, text)
	}
}

func TestPrintedCommandsQuotePaths(t *testing.T) {
	opt := options.Options{Dev: true, Socket: "/my work!/$5", AdminSocket: "/it's"}
	var next strings.Builder
	printNextCommands(&next, opt)
	for _, text := range []string{next.String(), alreadyRunning(datadir.ErrInUse, opt).Error()} {
		if !strings.Contains(text, `RAFTLOCK_SOCKET='/my work!/$5'`) || !strings.Contains(text, `RAFTLOCK_ADMIN_SOCKET='/it'\''s'`) {
			t.Error(text)
		}
	}
}
