//go:build linux || darwin

package sidecar

import (
	"errors"
	"os"

	"github.com/raftlock/raftlock/agent/daemon/options"
)

// errRestartInPlace makes the agent re-exec itself. After a recovery, exiting would stop the container, and
// kill the CLI command that waits there for the restart. After a change of address, nobody may be there to restart it.
var errRestartInPlace = errors.New("restarting the agent")

// underSystemd reports whether the agent has sockets from systemd, which it would lose in a re-exec.
func underSystemd(opt options.Options) bool {
	return opt.Notify != nil || opt.AppListener != nil || opt.AdminListener != nil
}

// inContainer reports whether this is the main process of a container: its parent is outside of its PID namespace.
func inContainer() bool { return os.Getppid() == 0 }

// hasOwnFiles reports whether the agent is what a container runs, so that no other user shares its files. The
// container's main process may be a small init or a shell that has started the agent. A container with systemd, or
// one in which people start programs, is a host like any other.
func hasOwnFiles(parent int, env map[string]string, exists func(path string) bool) bool {
	marked := exists("/.dockerenv") || exists("/run/.containerenv") || env["KUBERNETES_SERVICE_HOST"] != ""
	return parent == 0 || parent == 1 && marked && !exists("/run/systemd/system")
}

func pathExists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}
