package datadir

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/raftlock/raftlock/consensus/hraft"
)

// OwnerWatch notices when another user gets a directory or file that a start must own or write to, as after a restore
// or a rotation by root. Only one goroutine uses it.
type OwnerWatch struct {
	Dir *Dir
	// Tenant is set for a tenant's sidecar, which has no Raft and no Watch.
	Tenant bool
	// AuditPath is the audit log, or "".
	AuditPath string
	// AuditWritesTo reports whether events go to a file. It may be nil.
	AuditWritesTo func(fs.FileInfo) bool
	Unit          UnitDirectories

	// tolerated has the other users whose directories this process may change all the same, by path.
	tolerated map[string]uint32
}

// Faults returns the errors that a start would meet. Some may be nil.
func (w *OwnerWatch) Faults() []error { return []error{w.checkDataDir(), w.checkAuditLog()} }

func (w *OwnerWatch) checkDataDir() error {
	if w.Unit.systemdRepairs(w.Dir.path) {
		return nil
	}
	fault := w.checkChmod(w.Dir.path)
	if w.Tenant { // Watch checks the files of other agents
		return cmp.Or(fault, hraft.CheckAccess(w.Dir.File(lockFile), unix.R_OK|unix.W_OK))
	}
	if _, err := os.Stat(w.Dir.File(memberFile)); err != nil {
		return fault // a start does not open Raft's stores
	}
	return cmp.Or(fault, w.checkChmod(w.Dir.RaftDir()), w.checkChmod(filepath.Join(w.Dir.RaftDir(), "snapshots")))
}

// checkChmod returns an error if a start could not close a directory to other users. Whether that works with another
// user's directory depends on capabilities and on the file system, so it sets the mode that the directory has already.
func (w *OwnerWatch) checkChmod(dir string) error {
	info, err := os.Stat(dir)
	if err != nil {
		return nil // Watch reports what is gone
	}
	owner := ownerOf(info)
	if uid, tried := w.tolerated[dir]; int(owner) == os.Geteuid() || tried && uid == owner {
		return nil
	}
	if errors.Is(os.Chmod(dir, info.Mode()), fs.ErrPermission) {
		return fmt.Errorf("%s belongs to user id %d: give it to the agent's user (user id %d)", dir, owner, os.Geteuid())
	}
	if w.tolerated == nil {
		w.tolerated = make(map[string]uint32)
	}
	w.tolerated[dir] = owner // so that an idle agent does not write at each check
	return nil
}

// checkAuditLog returns an error if a start could neither open the audit log nor create it.
func (w *OwnerWatch) checkAuditLog() error {
	path := w.AuditPath
	if path == "" || w.Unit.systemdRepairs(path) {
		return nil
	}
	var fault error
	info, missing := os.Stat(path)
	if missing == nil && info.IsDir() {
		fault = fmt.Errorf("%s is a directory: move it away, or name a file", path)
	} else if err := unix.Access(path, unix.W_OK); errors.Is(err, unix.EROFS) {
		fault = fmt.Errorf("%s: %w: make it writable, or name another file", path, err)
	} else if !errors.Is(err, fs.ErrNotExist) {
		fault = hraft.CheckAccess(path, unix.R_OK|unix.W_OK)
	} else if _, fault = os.Stat(filepath.Dir(path)); fault == nil {
		fault = hraft.CheckAccess(filepath.Dir(path), unix.W_OK|unix.X_OK)
	}
	switch {
	case fault == nil:
		return nil
	case w.AuditWritesTo == nil || errors.Is(missing, fs.ErrPermission) || w.AuditWritesTo(info):
		return fmt.Errorf("--audit-log: %w", fault)
	case missing == nil && errors.Is(fault, fs.ErrPermission) && int(ownerOf(info)) != os.Geteuid():
		fault = fmt.Errorf("%s belongs to user id %d: give it to the agent's user (user id %d)", path, ownerOf(info), os.Geteuid())
	}
	return fmt.Errorf("--audit-log: events are not being written to it now: %w; then send the agent SIGHUP", fault)
}

// UnitDirectories are those that systemd creates for the agent's user before each start.
type UnitDirectories []string

// systemdRepairs reports whether systemd will give path to the agent's user before the next start. It does that for all
// of a unit's own directory, but only if that directory itself is missing or has another owner or group.
func (dirs UnitDirectories) systemdRepairs(path string) bool {
	return slices.ContainsFunc(dirs, func(dir string) bool {
		if below, err := filepath.Rel(dir, path); err != nil || !filepath.IsLocal(below) {
			return false
		}
		info, err := os.Stat(dir)
		return err != nil || int(ownerOf(info)) != os.Geteuid() || int(info.Sys().(*syscall.Stat_t).Gid) != os.Getegid()
	})
}

func ownerOf(info fs.FileInfo) uint32 { return info.Sys().(*syscall.Stat_t).Uid }
