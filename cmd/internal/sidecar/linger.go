//go:build linux || darwin

package sidecar

import (
	"os"
	"time"
)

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
