//go:build linux && !portable

package runner

import (
	"os"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
)

// initialPIDNamespace is the inode of the host's PID namespace, in every kernel.
const initialPIDNamespace = 0xEFFFFFFC

// minimalInits are programs that start one child as a container's PID 1, and exit with it.
var minimalInits = []string{"docker-init", "podman-init", "tini", "tini-static", "dumb-init", "catatonit"}

// EndsItsContainer reports whether the kernel is known to kill all processes of this PID namespace when this
// one exits.
func EndsItsContainer(pid int) bool {
	var namespace unix.Stat_t
	if unix.Stat("/proc/self/ns/pid", &namespace) != nil || namespace.Ino == initialPIDNamespace {
		return false
	}
	if pid == 1 {
		return true
	}
	name, _ := os.ReadFile("/proc/1/comm")
	// Later children are orphans that the init has adopted.
	return procIsOurs() && slices.Contains(minimalInits, strings.TrimSpace(string(name))) && slices.Index(childrenOf(1), pid) == 0
}
