package relay

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
)

// findOpeners sets from in those connections that an agent that is cut off has dialed. Source addresses
// are always 127.0.0.1, so only the dialer's socket tells whose a connection is. It reads /proc, which
// can be slow, so it must not hold mu meanwhile: all traffic would stop.
func (r *Relay) findOpeners(all ...*connection) {
	for i, pid := range r.cutOffPIDs() {
		files := filesOf(pid)
		for _, c := range all {
			// An error means that the dialer has closed its socket.
			if inode, err := inodeOf(c.RemoteAddr(), c.LocalAddr()); err == nil && files[fmt.Sprintf("socket:[%d]", inode)] {
				r.mu.Lock()
				c.from = i
				r.mu.Unlock()
			}
		}
	}
}

// cutOffPIDs returns the PIDs of the agents that are cut off, by agent index.
func (r *Relay) cutOffPIDs() map[int]int {
	r.mu.Lock()
	defer r.mu.Unlock()
	pids := map[int]int{}
	for i, cut := range r.cut {
		if cut {
			pids[i] = r.pids[i]
		}
	}
	return pids
}

// filesOf returns the names of a process's open files.
func filesOf(pid int) map[string]bool {
	files := map[string]bool{}
	open, _ := filepath.Glob(fmt.Sprintf("/proc/%d/fd/*", pid)) // it fails only for a wrong pattern
	for _, fd := range open {
		if name, err := os.Readlink(fd); err == nil {
			files[name] = true
		}
	}
	return files
}

// checkKernel returns an error if the kernel cannot look up sockets. A cut would then hold in one
// direction only.
func checkKernel(host string) error {
	l, err := net.Listen("tcp", net.JoinHostPort(host, "0"))
	if err != nil {
		return err
	}
	defer l.Close()
	if _, err := inodeOf(l.Addr(), &net.TCPAddr{}); err != nil {
		return fmt.Errorf("a cut needs the kernel's module tcp_diag: %w", err)
	}
	return nil
}
