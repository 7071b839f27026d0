//go:build linux || darwin

package sidecar

import (
	"errors"
	"os"
	"time"
)

// containerLinger is how long an agent in a container keeps serving holders after SIGTERM. When a pod's grace
// period ends, kubelet signals the sidecar up to 2 s before it kills the application, and only a running agent can notice
// that exit and free the locks.
const containerLinger = 3 * time.Second

// errRestartInPlace makes the agent re-exec itself after it switches to a recovered cluster. Exiting would stop the
// container, and kill the CLI command that waits there for the restart.
var errRestartInPlace = errors.New("restarting the agent to switch this host to the recovered cluster")

// inContainer reports whether this is the main process of a container: its parent is outside of its PID namespace.
func inContainer() bool { return os.Getppid() == 0 }
