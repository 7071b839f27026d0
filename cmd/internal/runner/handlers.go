//go:build linux && !portable

package runner

import (
	"math"
	"os"
	"strconv"
	"strings"
	"syscall"
)

// handlers records the signals that do not kill a process. Bit n-1 stands for signal n.
type handlers struct {
	// ever has those that it was seen to catch or ignore. Python, for one, removes its handlers before it exits.
	ever uint64
	// blocked has those that it blocked at the last look. Shells block all of them now and then.
	blocked uint64
}

// read looks at a child, which may be a zombie. If /proc does not show it, all signals count as handled.
func (h *handlers) read(pid int) {
	status, err := os.ReadFile("/proc/" + strconv.Itoa(pid) + "/status")
	if err != nil || !procIsOurs() {
		status = nil
	}
	mask := func(name string) uint64 {
		_, rest, _ := strings.Cut(string(status), "\n"+name+":\t")
		digits, _, _ := strings.Cut(rest, "\n")
		bits, err := strconv.ParseUint(digits, 16, 64)
		if err != nil {
			return math.MaxUint64
		}
		return bits
	}
	h.ever |= mask("SigCgt") | mask("SigIgn")
	h.blocked = mask("SigBlk")
}

func (h *handlers) has(s syscall.Signal) bool { return (h.ever|h.blocked)&(1<<(s-1)) != 0 }
