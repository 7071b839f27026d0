//go:build darwin || portable

package raftlock

import (
	"cmp"
	"os"
	"path/filepath"
)

// socketPathMax is the longest path, in bytes, that fits into the sockaddr_un of macOS.
const socketPathMax = 103

// usualSockets lists where Socket looks for an agent. macOS has no /run, and its agent runs with --dev.
func usualSockets() []string {
	state := cmp.Or(os.Getenv("XDG_STATE_HOME"), filepath.Join(os.Getenv("HOME"), ".local", "state"))
	return []string{filepath.Join(state, "raftlock-dev", "raftlock.sock")}
}
