//go:build linux && !portable

package sidecar

import (
	"os"
	"os/signal"

	"golang.org/x/sys/unix"

	"github.com/raftlock/raftlock/agent/daemon/options"
)

// supported returns an error if this system cannot run such an agent. Linux runs all.
func supported(options.Options) error { return nil }

// notifyOfShutdown relays SIGPWR, which raftlock.service sends before SIGTERM if the host shuts down.
func notifyOfShutdown(to chan<- os.Signal) { signal.Notify(to, unix.SIGPWR) }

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
