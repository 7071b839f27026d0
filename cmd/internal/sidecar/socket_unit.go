//go:build linux || darwin

package sidecar

import (
	"os"
	"strconv"
	"syscall"
)

// socketUnit is the unit that creates the application socket for raftlock.service.
const socketUnit = "raftlock.socket"

// useUnitsSocket makes a check see the socket's group as raftlock.service would, and returns the error that
// the service would get for it. A check has no socket from systemd, so it reads the unit.
func (f *flags) useUnitsSocket(settingsFile string) error {
	unit := readUnit(socketUnit)
	socket := unit.last("ListenStream")
	if socket == "" || !f.isForUnit(settingsFile) || !systemdRuns() {
		return nil
	}
	info, err := os.Stat(socket)
	if err != nil { // the unit does not run
		f.opt.UnitGroup = unit.last("SocketGroup")
		return nil
	}
	f.opt.UnitGroup = strconv.Itoa(int(info.Sys().(*syscall.Stat_t).Gid))
	if f.opt.SocketGroup == "" {
		return nil
	}
	return f.opt.CheckActivatedGroup(socket)
}
