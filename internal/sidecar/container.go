//go:build linux

package sidecar

import (
	"errors"
	"os"
	"time"
)

// containerLinger is how long an agent in a container keeps serving holders after SIGTERM. When a pod's grace
// period ends, kubelet signals the sidecar up to 2 s before it kills the application, and nobody else would see that death.
const containerLinger = 3 * time.Second

// errRestartInPlace says that the agent has changed to a recovered cluster, and is to start again in this process.
// If it exited, its container would end, and with it the command that waits for the agent to come back.
var errRestartInPlace = errors.New("this host changes to the recovered cluster: the agent starts again")

// inContainer reports whether this is the main process of a container: its parent is outside of its PID namespace.
func inContainer() bool { return os.Getppid() == 0 }
