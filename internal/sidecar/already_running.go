//go:build linux

package sidecar

import (
	"errors"
	"fmt"

	"golang.org/x/sys/unix"

	"github.com/raftlock/raftlock/agent/daemon"
)

// alreadyRunning adds advice to the error when another --dev agent uses the same directory,
// as after a second "make run".
func alreadyRunning(err error, opt daemon.Options) error {
	if !opt.Dev || !errors.Is(err, daemon.ErrInUse) {
		return err
	}
	text := fmt.Sprintf("an agent started with --dev is running already. To use it:\n\n"+
		"  export RAFTLOCK_SOCKET=%s\n  export RAFTLOCK_ADMIN_SOCKET=%s\n  %s status\n\n"+
		"To start another one beside it, give it its own directory: --dev-dir DIR", quoted(opt.Socket), quoted(opt.AdminSocket), raftlockPath())
	if pid, err := listenerPID(opt.Socket); err == nil {
		text += fmt.Sprintf("\nTo stop it: kill %d", pid)
	}
	return errors.New(text)
}

// listenerPID returns the id of the process that listens on a Unix socket.
func listenerPID(path string) (pid int, err error) {
	socket, err := unix.Socket(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return 0, err
	}
	defer func() { _ = unix.Close(socket) }()
	if err := unix.Connect(socket, &unix.SockaddrUnix{Name: path}); err != nil {
		return 0, err
	}
	peer, err := unix.GetsockoptUcred(socket, unix.SOL_SOCKET, unix.SO_PEERCRED)
	if err != nil {
		return 0, err
	}
	return int(peer.Pid), nil
}
