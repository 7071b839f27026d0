//go:build linux || darwin

package sidecar

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"os/user"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"github.com/raftlock/raftlock/internal/shell"
	"github.com/raftlock/raftlock/internal/storage"
)

// installation describes how the agent was started, which decides the cure for a startup error.
type installation struct {
	uid               int
	systemd           bool
	dataDir, auditLog string
	sockets           []string // the paths that the agent uses if systemd passes no socket
}

// whatToDo returns advice to append to a startup error, or "".
func (in installation) whatToDo(err error) string {
	var path string
	if failed, ok := errors.AsType[*fs.PathError](err); ok {
		path = failed.Path
	} else if failed, ok := errors.AsType[*os.LinkError](err); ok {
		path = failed.New
	} else if storage.Marked(err) {
		path = in.dataDir
	}
	switch network, ok := errors.AsType[*net.OpError](err); {
	case ok && strings.HasPrefix(network.Net, "tcp") && errors.Is(err, fs.ErrPermission):
		return "\nports below 1024 need root or CAP_NET_BIND_SERVICE. SELinux, AppArmor or the unit's SocketBindDeny= can forbid any port"
	case in.systemd && (errors.Is(err, fs.ErrPermission) || errors.Is(err, syscall.EROFS)) && in.isAboutSocket(err, path):
		return "\nsystemd has not passed this socket to the agent. After a change of a socket's unit, run: " +
			"sudo systemctl restart raftlock.socket raftlock-admin.socket raftlock.service" +
			"\nWithout socket units, put the socket into a directory that " + userName(in.uid) +
			" may write to, such as the unit's RuntimeDirectory="
	case errors.Is(err, fs.ErrPermission) && in.isAboutData(err, path) && in.mayHaveData():
		return in.keepAdvice() + cmp.Or(in.ownerAdvice(path), in.accessAdvice())
	case errors.Is(err, fs.ErrPermission):
		return in.permissionAdvice(path)
	case storage.Failed(err) && in.isAboutData(err, path) && in.mayHaveData():
		return in.keepAdvice() + in.storageCure(err)
	case errors.Is(err, syscall.EROFS):
		return in.readOnlyAdvice(path)
	}
	return ""
}

// isAboutData reports whether the agent failed at its data directory, at a file in it, or at a parent that it had to create.
func (in installation) isAboutData(err error, path string) bool {
	return path != "" && (within(in.dataDir, path) || within(path, in.dataDir)) && !in.isAboutSocket(err, path)
}

// mayHaveData reports whether the data directory has files, or cannot be read. No advice may then name another
// directory: the agent would start there as a new server, without its locks and votes.
func (in installation) mayHaveData() bool {
	entries, err := os.ReadDir(in.dataDir)
	return storage.Failed(err) || slices.ContainsFunc(entries, func(e fs.DirEntry) bool { return e.Name() != "lost+found" })
}

func (in installation) keepAdvice() string {
	return "\nkeep the directory " + in.dataDir + ": this error does not mean that its data is lost"
}

// storageCure says how to make a data directory usable again without giving it up.
func (in installation) storageCure(err error) string {
	const lastResort = "\nOnly if the disk cannot be repaired, see \"Data that cannot be used\" in recover.md"
	switch {
	case errors.Is(err, syscall.EROFS) && in.systemd:
		return "\nIf the kernel's log (dmesg) shows disk errors, repair the file system. Otherwise the disk was made read-only, or the unit's" +
			" ProtectSystem=strict protects it. For the latter, run sudo systemctl edit raftlock, and add under [Service]: ReadWritePaths=" + shell.Quote(in.dataDir) + lastResort
	case errors.Is(err, syscall.EROFS):
		return "\nIf the kernel's log (dmesg) shows disk errors, repair the file system. Otherwise make its mount writable." +
			" In a systemd unit, list the directory in ReadWritePaths=" + lastResort
	case errors.Is(err, syscall.ENOSPC), errors.Is(err, syscall.EDQUOT):
		return "\nIts disk or quota lacks space (df -h) or inodes (df -i). Free what is lacking outside this directory, or add more, and start the agent again"
	case errors.Is(err, syscall.EFBIG):
		return "\nRaise the limit on the size of the agent's files (ulimit -f, LimitFSIZE=), and start it again"
	case errors.Is(err, syscall.EMFILE), errors.Is(err, syscall.ENFILE), errors.Is(err, syscall.ENOMEM):
		return "\nThe agent lacks file descriptors or memory: raise its limit, or free some on this host, and start it again"
	}
	return "\nRemove the cause, and start the agent again. The kernel's log (dmesg) shows whether the disk fails" + lastResort
}

// placeFlags lists the flags with which the agent can be given writable places.
func (in installation) placeFlags(path string) string {
	switch {
	case path != "" && path == in.auditLog:
		return "--audit-log"
	case in.mayHaveData():
		return "--socket and --admin-socket"
	}
	return "--data-dir, --socket and --admin-socket"
}

// isAboutSocket reports whether the agent failed to create one of its sockets, or a file beside it, such as its lock.
func (in installation) isAboutSocket(err error, path string) bool {
	network, ok := errors.AsType[*net.OpError](err)
	if ok && network.Net == "unix" {
		return true
	}
	return path != "" && slices.Contains(in.sockets, strings.TrimSuffix(path, filepath.Ext(path)))
}

func (in installation) readOnlyAdvice(path string) string {
	if !in.systemd {
		return "\nthis file system is read-only: mount a writable directory there, or name one with " + in.placeFlags(path) +
			". In a systemd unit, list the directory in ReadWritePaths="
	}
	dir := "DIRECTORY"
	if within(in.dataDir, path) || within(path, in.dataDir) { // the second is a parent that could not be created
		dir = shell.Quote(in.dataDir)
	}
	advice := "\nthe file system is read-only, or the unit's ProtectSystem=strict protects this path. For the latter:" +
		fmt.Sprintf(" Create a directory that belongs to %s, run sudo systemctl edit raftlock, and add under [Service]: ReadWritePaths=%s", userName(in.uid), dir)
	if path != "" && path == in.auditLog {
		advice += "\nAn audit log in /var/log/raftlock needs no change of the unit"
	}
	return advice
}

func (in installation) permissionAdvice(path string) string {
	if advice := in.ownerAdvice(path); advice != "" {
		return advice
	}
	if in.systemd {
		return in.accessAdvice()
	}
	return "\nthis user has no access there. To try RaftLock out, give --dev. As a service, start it by its unit (sudo systemctl start raftlock)." +
		"\nOtherwise choose places that this user may write to, with " + in.placeFlags(path)
}

// accessAdvice says how to get access to a path, and offers no other one.
func (in installation) accessAdvice() string {
	advice := fmt.Sprintf("\nthe agent runs as %s: check the owner and the mode of this path, and of the directories above it.", userName(in.uid))
	if in.systemd {
		return advice + " The unit also hides /home and /root (ProtectHome=yes)"
	}
	return advice + "\nAs a service, start it by its unit (sudo systemctl start raftlock). To try RaftLock out, give --dev"
}

// ownerAdvice returns a chown command if another user owns the agent's data or audit log, and otherwise "".
func (in installation) ownerAdvice(path string) string {
	me := userName(in.uid)
	var top, command string
	switch {
	case within(in.dataDir, path):
		// With the slash, chown follows a data directory that is a symbolic link.
		top, command = in.dataDir, fmt.Sprintf("chown -R %s %s", shell.Quote(me), shell.Quote(filepath.Clean(in.dataDir)+"/"))
	case path == in.auditLog:
		top, command = path, fmt.Sprintf("chown %s %s", shell.Quote(me), shell.Quote(path))
	default:
		return ""
	}
	file, owner, found := visibleOwner(top, path)
	// Somebody who starts an agent by hand must not be told to take the files of the service's user.
	if !found || owner == in.uid || owner != 0 && !in.systemd {
		return ""
	}
	return fmt.Sprintf("\n%s belongs to %s, but the agent runs as %s. If only this agent uses %s, run: sudo %s", file, userName(owner), me, top, command)
}

// visibleOwner returns path and its owner. If path is missing or hidden, it tries the directories above it, up to top.
func visibleOwner(top, path string) (file string, uid int, found bool) {
	for ; within(top, path) && path != filepath.Dir(path); path = filepath.Dir(path) {
		if info, err := os.Stat(path); err == nil {
			return path, int(info.Sys().(*syscall.Stat_t).Uid), true
		}
	}
	return "", 0, false
}

// within reports whether path is dir or lies below it.
func within(dir, path string) bool {
	relative, err := filepath.Rel(dir, path)
	return err == nil && filepath.IsLocal(relative)
}

// userName returns the name of a user, or the number if it has none.
func userName(uid int) string {
	if account, err := user.LookupId(strconv.Itoa(uid)); err == nil {
		return account.Username
	}
	return strconv.Itoa(uid)
}
