package output

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"
)

// Reopen supports logrotate: it reopens the output file at its original path, creating the file if
// needed, and returns the path.
//
// If the output is not a regular file (a pipe, a terminal, the journal), Reopen does nothing and
// returns "". After an error, lines still go to the old file.
func (w *Writer) Reopen() (path string, err error) {
	if w.path == "" {
		return "", nil
	}
	var old unix.Stat_t
	if err := unix.Fstat(w.file, &old); err != nil {
		return w.path, err
	}
	f, err := unix.Open(w.path, unix.O_WRONLY|unix.O_APPEND|unix.O_CREAT|unix.O_CLOEXEC, uint32(old.Mode)&0o777)
	if err != nil {
		return w.path, fmt.Errorf("open %s: %w", w.path, err)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	syscall.ForkLock.RLock() // dup2 clears close-on-exec, and macOS has no dup3
	err = unix.Dup2(f, w.file)
	unix.CloseOnExec(w.file)
	syscall.ForkLock.RUnlock()
	if err == nil && !w.blocked {
		err = unix.Dup2(f, w.std)
	}
	return w.path, errors.Join(err, unix.Close(f))
}

// regularPath returns the path of an open regular file, or an empty string for anything
// else.
func regularPath(fd int) string {
	var st unix.Stat_t
	if err := unix.Fstat(fd, &st); err != nil || st.Mode&unix.S_IFMT != unix.S_IFREG {
		return ""
	}
	path, err := os.Readlink(fmt.Sprintf("/proc/self/fd/%d", fd))
	if err != nil || strings.HasSuffix(path, " (deleted)") {
		return ""
	}
	return path
}
