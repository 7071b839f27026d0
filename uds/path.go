package uds

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// Errors of Listen. After any of them, at most the lock file is left behind, and Listen
// may be called again once the cause is removed.
var (
	// ErrInUse means that another agent, or another program, listens on the path.
	ErrInUse = errors.New("in use by another process")
	// ErrPathTooLong means that no client could connect, because the kernel does not
	// accept such a long path.
	ErrPathTooLong = fmt.Errorf("path too long: a Unix socket path can have at most %d bytes", pathBytesMax)
	// ErrNotSocket means that there is something other than a socket at the path. That includes a
	// symbolic link: replacing it would break it, and following it would let the link's owner
	// choose which file is replaced. Symbolic links among the parent directories are followed.
	ErrNotSocket = errors.New("exists and is not a socket; remove it or choose another path")
)

// claim is a socket path that this process owns, with its lock file.
type claim struct {
	path string
	lock *os.File
	// file identifies our socket file, to detect that it was replaced.
	file unix.Stat_t
}

// listenAt takes the lock of the configured path, and returns a listener on that path.
func listenAt(c Config) (_ *claim, _ *net.UnixListener, err error) {
	path, err := filepath.Abs(c.Path)
	if err != nil {
		return nil, nil, fmt.Errorf("socket %q: %w", c.Path, err)
	}
	if len(path) > pathBytesMax {
		return nil, nil, fmt.Errorf("socket %q has %d bytes: %w", path, len(path), ErrPathTooLong)
	}
	gid := -1
	if c.Group != "" {
		if gid, err = GroupID(c.Group); err != nil {
			return nil, nil, fmt.Errorf("socket %q: %w", path, err)
		}
	}
	k := &claim{path: path}
	if k.lock, err = lock(path + ".lock"); err != nil {
		return nil, nil, fmt.Errorf("socket %q: %w", path, err)
	}
	listener, err := k.listen(c.Mode, gid)
	if err != nil {
		k.unlock()
		return nil, nil, fmt.Errorf("socket %q: %w", path, err)
	}
	return k, listener, nil
}

// listen creates the socket file. The caller holds the path's lock. The file is created under a
// temporary name and renamed once its owner and mode are set, so the final path never has the wrong
// permissions.
func (k *claim) listen(mode os.FileMode, gid int) (_ *net.UnixListener, err error) {
	switch there, err := isSocket(k.path); {
	case err != nil:
		return nil, err
	case there:
		if err := unused(k.path); err != nil {
			return nil, err
		}
	}
	// A fixed temporary name is safe, because only the holder of the lock file uses it. An existing
	// file is left over from a crash.
	fresh := k.path + ".new"
	if _, err := isSocket(fresh); err != nil {
		return nil, fmt.Errorf("%q: %w", fresh, err)
	}
	if err := os.Remove(fresh); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	listener, err := bind(fresh)
	if err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			_ = listener.Close()
			_ = os.Remove(fresh)
		}
	}()
	if err := os.Chown(fresh, -1, gid); err != nil {
		return nil, fmt.Errorf("change its group to %d (the agent's user must be a member of that group): %w", gid, err)
	}
	if err := os.Chmod(fresh, mode); err != nil {
		return nil, err
	}
	if err := unix.Lstat(fresh, &k.file); err != nil {
		return nil, err
	}
	return listener, os.Rename(fresh, k.path)
}

// bind listens at path. At first only this user may connect, whatever the umask is.
func bind(path string) (*net.UnixListener, error) {
	config := net.ListenConfig{Control: func(_, _ string, c syscall.RawConn) error {
		var err error
		// bind takes the new file's mode from the socket, so restrict the mode first.
		outer := c.Control(func(fd uintptr) { err = restrict(int(fd)) })
		return errors.Join(outer, err)
	}}
	name, done, err := bindable(path)
	if err != nil {
		return nil, err
	}
	defer done()
	l, err := config.Listen(context.Background(), "unix", name)
	if err != nil {
		return nil, err
	}
	listener := l.(*net.UnixListener)
	listener.SetUnlinkOnClose(false)
	return listener, nil
}

// isSocket reports whether there is a socket at path. It returns an error if there is
// something else.
func isSocket(path string) (bool, error) {
	info, err := os.Lstat(path)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	if info.Mode().Type() != fs.ModeSocket {
		return false, ErrNotSocket
	}
	return true, nil
}

// unused returns nil if no process listens at path, and ErrInUse if one does. The lock file
// excludes only other agents, so unused tries to connect. A permission error proves nothing, and is
// returned as it is.
func unused(path string) error {
	conn, err := net.DialTimeout("unix", path, time.Second)
	switch {
	case errors.Is(err, unix.ECONNREFUSED), errors.Is(err, fs.ErrNotExist):
		return nil
	case err == nil:
		_ = conn.Close()
		return ErrInUse
	case errors.Is(err, fs.ErrPermission):
		return err
	}
	// The attempt failed in another way. For example, the listener's queue is full, or
	// it is a datagram socket. In any case, some process has the socket open.
	return fmt.Errorf("%w (%w)", ErrInUse, err)
}

// lock takes an flock on the file at path, held until the file is closed. The file is never
// removed: two agents could otherwise lock the removed file and its replacement at the same time.
func lock(path string) (*os.File, error) {
	for {
		f, err := os.OpenFile(path, os.O_CREATE|os.O_RDWR|unix.O_NOFOLLOW, 0o600)
		if errors.Is(err, fs.ErrNotExist) {
			return nil, fmt.Errorf("its directory does not exist; create it or choose another path: %w", err)
		}
		if err != nil {
			return nil, err
		}
		err = unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB)
		if err != nil {
			_ = f.Close()
			if errors.Is(err, unix.EWOULDBLOCK) {
				return nil, fmt.Errorf("%w, which has locked %s", ErrInUse, path)
			}
			return nil, fmt.Errorf("lock %s: %w", path, err)
		}
		if isAt(f, path) {
			return f, nil
		}
		// Somebody removed the file before it was locked. Try again with a new one.
		_ = f.Close()
	}
}

// isAt reports whether the open file is still the one at path.
func isAt(f *os.File, path string) bool {
	opened, err := f.Stat()
	if err != nil {
		return false
	}
	found, err := os.Lstat(path)
	return err == nil && os.SameFile(opened, found)
}

// remove removes the socket file if it is still ours. Call it before unlock.
func (k *claim) remove() {
	var st unix.Stat_t
	if unix.Lstat(k.path, &st) != nil {
		return
	}
	if st.Dev == k.file.Dev && st.Ino == k.file.Ino {
		_ = os.Remove(k.path)
	}
}

func (k *claim) unlock() { _ = k.lock.Close() }
