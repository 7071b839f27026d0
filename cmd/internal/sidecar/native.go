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
