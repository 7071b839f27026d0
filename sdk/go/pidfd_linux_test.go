//go:build !portable

package raftlock

import (
	"fmt"
	"net"
	"os"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/raftlock/raftlock/tests/helpers/fakeagent"
)

func TestFirstWriteCarriesAPidfd(t *testing.T) {
	path := fakeagent.Socket(t)
	listener, err := net.ListenUnix("unix", &net.UnixAddr{Name: path})
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	go func() { _, _ = dialSocket(t.Context(), path) }() // it fails when the connection is closed
	conn, err := listener.AcceptUnix()
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	first, control := make([]byte, 3), make([]byte, unix.CmsgSpace(4))
	_, n, _, _, err := conn.ReadMsgUnix(first, control)
	messages, _ := unix.ParseSocketControlMessage(control[:n])
	if err != nil || string(first) != "PRI" || len(messages) != 1 {
		t.Fatalf("got %q with %v: %v", first, messages, err)
	}
	fds, _ := unix.ParseUnixRights(&messages[0])
	defer unix.Close(fds[0])
	if info, _ := os.ReadFile(fmt.Sprint("/proc/self/fdinfo/", fds[0])); !strings.Contains(string(info), fmt.Sprintf("Pid:\t%d\n", os.Getpid())) {
		t.Errorf("not a pidfd of this process: %s", info)
	}
}
