package options

import (
	"net"
	"os"

	"golang.org/x/sys/unix"

	"github.com/raftlock/raftlock/internal/typed"
	"github.com/raftlock/raftlock/uds"
)

// WarnOfIgnoredSocketSettings logs each path that differs from the sockets that systemd has passed.
// A default path is no reason to warn: the administrator has then changed only the socket's unit.
func (o Options) WarnOfIgnoredSocketSettings() {
	warn := func(setting, value string, served net.Listener) {
		o.Log.Warn("a setting is ignored, because systemd has created the socket", "setting", setting, "value", value,
			"socket", served.Addr().String(), "hint", "set ListenStream= in the socket's unit instead")
	}
	defaults := Default()
	if l := o.AppListener; l != nil && o.Socket != defaults.Socket && !listensAt(l, o.Socket) {
		warn("socket", o.Socket, l)
	}
	if l := o.AdminListener; l != nil && o.AdminSocket != defaults.AdminSocket && !listensAt(l, o.AdminSocket) {
		warn("admin-socket", o.AdminSocket, l)
	}
}

// listensAt reports whether path leads to the listener's socket, perhaps through a symbolic link.
func listensAt(l net.Listener, path string) bool {
	served, err := os.Stat(l.Addr().String())
	if err != nil { // the unit may hide the file
		return path == l.Addr().String()
	}
	named, err := os.Stat(path)
	return err == nil && os.SameFile(served, named)
}

// CheckActivatedGroup returns an error unless the socket that systemd has created at path belongs to
// o.SocketGroup. With another group, other users would have access than the settings say.
func (o Options) CheckActivatedGroup(path string) error {
	var file unix.Stat_t
	if err := unix.Stat(path, &file); err != nil {
		return typed.Flagf("--socket-group", "%q: cannot find out the group of %s, which systemd has created (%w): remove the setting, and set SocketGroup= in raftlock.socket", o.SocketGroup, path, err)
	}
	if gid, err := uds.GroupID(o.SocketGroup); err != nil || int(file.Gid) != gid {
		return typed.Flagf("--socket-group", "%q: systemd has created %s for the group %d, whose members could use it: set SocketGroup= in raftlock.socket and restart that unit, or remove the setting", o.SocketGroup, path, file.Gid)
	}
	return nil
}
