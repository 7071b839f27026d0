package options

// This file finds secrets that other users of the host can read.

import (
	"cmp"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/raftlock/raftlock/internal/typed"
	"github.com/raftlock/raftlock/uds"
)

// noGroup stands for a user who is in none of a file's groups.
const noGroup = -1

// ExposedSecrets returns an error for each secret that every user of this host, or every application, can read.
// A container shows its files to nobody else, and often cannot choose their modes.
func (o Options) ExposedSecrets() (errs []error) {
	if o.InContainer {
		return nil
	}
	type secret struct{ flag, path, use string }
	secrets := []secret{
		{"--key-file", o.KeyFile, "act as an agent"},
		{"--tls-key", o.TLSKey, "act as an agent"},
		{"--tenants-key", o.TenantPort.Key, "pose as a server, and collect the tenants' login tokens"},
	}
	if o.Role == RoleTenant {
		secrets = []secret{{"--token-file", o.TokenFile, "log in as this tenant"}}
	}
	for _, s := range secrets {
		if s.path == "" || inSecretVolume(s.path) {
			continue
		}
		if who := o.otherReaders(s.path); who != "" {
			errs = append(errs, typed.Flagf(s.flag, "%s: %s can read this file, and with it %s: make the agent's user its owner, and run chmod 600 on it. "+
				"If you do not trust them, replace the secret too", s.path, who, s.use))
		}
	}
	return errs
}

// otherReaders says who else can read a file, or returns "".
func (o Options) otherReaders(path string) string {
	if canRead(noGroup, path) {
		return "every user of this host"
	}
	if o.KeyIsCredential && path == o.KeyFile {
		return ""
	}
	if group := o.applicationsGroup(); group != 0 && canRead(group, path) { // root can read everything anyway
		return fmt.Sprintf("every application in the socket's group (%d)", group)
	}
	return ""
}

// applicationsGroup returns the id of the application socket's group.
func (o Options) applicationsGroup() int {
	socket := o.Socket
	if o.AppListener != nil {
		socket = o.AppListener.Addr().String()
	} else if group := cmp.Or(o.UnitGroup, o.SocketGroup); group != "" {
		id, _ := uds.GroupID(group) // with an unknown group, there will be no socket
		return id
	}
	if info, err := os.Stat(socket); err == nil {
		return groupOf(info)
	}
	return cmp.Or(o.ServiceGroup, os.Getegid())
}

// canRead reports whether a user who is only in this group can open a file: the file must be readable, and each
// directory above it searchable.
func canRead(group int, path string) bool {
	const read, search = 0o4, 0o1
	path, err := filepath.Abs(path)
	if err == nil {
		path, err = filepath.EvalSymlinks(path)
	}
	if err != nil || !permits(group, path, read) {
		return false
	}
	for path != "/" {
		if path = filepath.Dir(path); !permits(group, path, search) {
			return false
		}
	}
	return true
}

// permits reports whether a file's mode gives a member of the group this access, which is one of the bits for others.
func permits(group int, path string, access fs.FileMode) bool {
	info, err := os.Stat(path)
	if err != nil {
		return false
	}
	// With an ACL, the group's bits are only the most that any entry may allow.
	if groupOf(info) == group && !hasACL(path) {
		access <<= 3
	}
	return info.Mode().Perm()&access != 0
}

func groupOf(info fs.FileInfo) int { return int(info.Sys().(*syscall.Stat_t).Gid) }

func hasACL(path string) bool {
	_, err := unix.Getxattr(path, "system.posix_acl_access", nil)
	return err == nil
}

// inSecretVolume reports whether kubelet has written the file. Only containers that mount the volume see it,
// whatever its mode.
func inSecretVolume(path string) bool {
	_, err := os.Readlink(filepath.Join(filepath.Dir(path), "..data"))
	return err == nil
}
