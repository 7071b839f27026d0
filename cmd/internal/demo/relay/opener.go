package relay

import (
	"bufio"
	"encoding/binary"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
)

// findOpeners sets each connection's from to the agent that dialed it. Source addresses are
// always 127.0.0.1, so it matches socket inodes in /proc/net/tcp with the agents' file
// descriptors. On a busy host that takes many milliseconds, so it is done only if an agent is
// cut off. The caller holds mu.
func (r *Relay) findOpeners(all ...*connection) {
	agents := map[string]int{} // socket inode -> agent index
	for i, pid := range r.pids {
		if pid != 0 {
			open, _ := filepath.Glob(fmt.Sprintf("/proc/%d/fd/*", pid)) // it fails only for a wrong pattern
			for _, fd := range open {
				if what, err := os.Readlink(fd); err == nil {
					agents[what] = i
				}
			}
		}
	}
	openers := map[string]int{} // the dialer's local and remote address -> agent index
	if table, err := os.Open("/proc/net/tcp"); err == nil {
		defer table.Close()
		for lines := bufio.NewScanner(table); lines.Scan(); {
			if fields := strings.Fields(lines.Text()); len(fields) > 9 {
				if i, known := agents["socket:["+fields[9]+"]"]; known {
					openers[fields[1]+fields[2]] = i
				}
			}
		}
	}
	for _, c := range all {
		if i, known := openers[entry(c.RemoteAddr())+entry(c.LocalAddr())]; known {
			c.from = i
		}
	}
}

// entry writes an address as /proc/net/tcp does: "0100007F:1F0A" is 127.0.0.1:7946.
func entry(a net.Addr) string {
	at, ok := a.(*net.TCPAddr)
	if !ok || at.IP.To4() == nil {
		return ""
	}
	return fmt.Sprintf("%08X:%04X", binary.NativeEndian.Uint32(at.IP.To4()), at.Port)
}
