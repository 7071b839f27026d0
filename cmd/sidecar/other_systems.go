//go:build !linux && !darwin

package main

import (
	"fmt"
	"os"
)

func main() {
	fmt.Fprintln(os.Stderr, `raftlock-sidecar needs Linux. To try it in a container, type in a clone of RaftLock:
  docker build -f deploy/docker/Dockerfile -t raftlock .
  docker run --detach --name raftlock --env RAFTLOCK_EXPECT=1 raftlock`)
	os.Exit(1)
}
