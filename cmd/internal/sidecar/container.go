//go:build linux || darwin

package sidecar

import (
	"errors"
	"os"

	"github.com/raftlock/raftlock/agent/daemon"
)

// errRestartInPlace makes the agent re-exec itself. After a recovery, exiting would stop the container, and
// kill the CLI command that waits there for the restart. After a change of address, nobody may be there to restart it.
var errRestartInPlace = errors.New("restarting the agent")

// underSystemd reports whether the agent has sockets from systemd, which it would lose in a re-exec.
func underSystemd(opt daemon.Options) bool {
	return opt.Notify != nil || opt.AppListener != nil || opt.AdminListener != nil
}

// inContainer reports whether this is the main process of a container: its parent is outside of its PID namespace.
func inContainer() bool { return os.Getppid() == 0 }
