//go:build linux || darwin

// Command raftlock-sidecar is the agent that runs on every host. Applications ask it for locks
// over a Unix socket. Its flags and signals are in cmd/internal/sidecar, the agent in agent/daemon.
package main

import (
	"os"

	"github.com/raftlock/raftlock/cmd/internal/sidecar"
)

func main() { os.Exit(sidecar.Main()) }
