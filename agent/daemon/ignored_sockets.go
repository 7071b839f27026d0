package daemon

import (
	"net"
	"os"

	"golang.org/x/sys/unix"

	"github.com/raftlock/raftlock/uds"
)

// warnOfIgnoredSocketSettings logs each setting that differs from the sockets that systemd has passed.
// A default path is no reason to warn: the administrator has then changed only the socket's unit.
func (o Options) warnOfIgnoredSocketSettings() {
	warn := func(setting, value string, served net.Listener, directive string) {
		o.Log.Warn("a setting is ignored, because systemd has created the socket", "setting", setting, "value", value,
			"socket", served.Addr().String(), "hint", "set "+directive+" in the socket's unit instead")
	}
	defaults := DefaultOptions()
	if l := o.AppListener; l != nil && o.Socket != defaults.Socket && !listensAt(l, o.Socket) {
		warn("socket", o.Socket, l, "ListenStream=")
	}
	if l := o.AppListener; l != nil && o.SocketGroup != "" && !hasGroup(l, o.SocketGroup) {
		warn("socket-group", o.SocketGroup, l, "SocketGroup=")
	}
	if l := o.AdminListener; l != nil && o.AdminSocket != defaults.AdminSocket && !listensAt(l, o.AdminSocket) {
		warn("admin-socket", o.AdminSocket, l, "ListenStream=")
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

// hasGroup reports whether the listener's socket is known to belong to the group.
func hasGroup(l net.Listener, group string) bool {
	var file unix.Stat_t
	gid, err := uds.GroupID(group)
	return err == nil && unix.Stat(l.Addr().String(), &file) == nil && int(file.Gid) == gid
}
