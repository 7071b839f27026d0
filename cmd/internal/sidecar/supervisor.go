//go:build linux || darwin

package sidecar

import (
	"os"
	"time"

	"github.com/raftlock/raftlock/agent/daemon/options"
)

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

// Only a running agent can notice a holder's exit and free its locks. So an agent that is stopped
// together with its holders keeps serving them for up to one of these times.
const (
	// containerLinger applies in a container. When a pod's grace period ends, kubelet signals the
	// sidecar up to 2 s before it kills the application.
	containerLinger = 3 * time.Second
	// shutdownLinger applies when the host shuts down. It must fit into the unit's TimeoutStopSec.
	shutdownLinger = 10 * time.Second
)

// newLinger returns the function for options.Options.AwaitHolders. An ordinary stop or restart does
// not wait, because the holders keep running.
func newLinger() func() time.Duration {
	shutdown := make(chan os.Signal, 1)
	notifyOfShutdown(shutdown)
	return func() time.Duration {
		switch {
		case len(shutdown) > 0:
			return shutdownLinger
		case inContainer():
			return containerLinger
		}
		return 0
	}
}
