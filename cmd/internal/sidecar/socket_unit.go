//go:build linux || darwin

package sidecar

import (
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"github.com/raftlock/raftlock/agent/daemon"
)

// socketUnit is the unit that creates the application socket for raftlock.service.
const socketUnit = "raftlock.socket"

// systemdRoot is the directory below which systemd's files are. Tests replace it.
var systemdRoot = "/"

// useUnitsSocket makes a check see the socket's group as raftlock.service would, and returns the error that
// the service would get for it. A check has no socket from systemd, so it reads the unit. It skips settings
// that are for another agent: those that name another socket, unless they are in the service's own settings file.
func (f *flags) useUnitsSocket(settingsFile string) error {
	socket := unitSetting(socketUnit, "ListenStream")
	if f.opt.Dev || socket == "" || settingsFile != defaultFile && f.opt.Socket != socket && f.opt.Socket != daemon.DefaultOptions().Socket {
		return nil
	}
	info, err := os.Stat(socket)
	if err != nil { // the unit does not run
		f.opt.UnitGroup = unitSetting(socketUnit, "SocketGroup")
		return nil
	}
	f.opt.UnitGroup = strconv.Itoa(int(info.Sys().(*syscall.Stat_t).Gid))
	if f.opt.SocketGroup == "" {
		return nil
	}
	return f.opt.CheckActivatedGroup(socket)
}

// unitSetting returns the last value of a setting in a unit and its drop-ins, or "" if there is none or
// systemd does not run. It reads the files, because systemctl needs D-Bus unless root calls it.
func unitSetting(unit, name string) (value string) {
	if _, err := os.Stat(filepath.Join(systemdRoot, "run/systemd/system")); err != nil {
		return ""
	}
	files := map[string]string{} // by the drop-in's name, or "" for the unit itself; a later directory wins
	for _, dir := range []string{"lib", "usr/lib", "usr/local/lib", "run", "etc"} {
		path := filepath.Join(systemdRoot, dir, "systemd/system", unit)
		if _, err := os.Stat(path); err == nil {
			files[""] = path
		}
		dropIns, _ := filepath.Glob(path + ".d/*.conf") // the pattern is valid
		for _, dropIn := range dropIns {
			files[filepath.Base(dropIn)] = dropIn
		}
	}
	for _, key := range slices.Sorted(maps.Keys(files)) {
		text, _ := os.ReadFile(files[key]) // an unreadable file sets nothing; the start checks the socket itself
		for line := range strings.Lines(string(text)) {
			if setting, to, found := strings.Cut(line, "="); found && strings.TrimSpace(setting) == name {
				value = strings.TrimSpace(to)
			}
		}
	}
	return value
}
