//go:build linux && !portable

package runner

import (
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// thread is a thread of the process pid. The kernel lists children for each thread.
type thread struct{ pid, id int }

// threadsOf returns the threads of a process, or none if it is gone or hidden.
func threadsOf(pid int) (threads []thread) {
	entries, _ := readProc(strconv.Itoa(pid)+"/task", unix.Getdents)
	_, _, names := unix.ParseDirent(entries, -1, nil)
	for _, name := range names {
		if id, err := strconv.Atoi(name); err == nil {
			threads = append(threads, thread{pid, id})
		}
	}
	return threads
}

// children returns the thread's children, including hidden ones, or false if there is no such list.
func (t thread) children() (pids []int, ok bool) {
	list, ok := readProc(strconv.Itoa(t.pid)+"/task/"+strconv.Itoa(t.id)+"/children", unix.Read)
	for word := range strings.FieldsSeq(string(list)) {
		if pid, err := strconv.Atoi(word); err == nil {
			pids = append(pids, pid)
		}
	}
	return pids, ok
}

// isProcess reports whether an id from a list of children is a process, and not one of its other threads.
// gVisor lists those too, and a signal to any of them goes to the whole process.
func isProcess(id int) bool { return unix.Tgkill(id, id, 0) != unix.ESRCH }

// childrenOf returns the children of all threads of a process.
func childrenOf(parent int) (pids []int) {
	for _, t := range threadsOf(parent) {
		children, _ := t.children()
		pids = append(pids, children...)
	}
	return pids
}

// readProc reads a file or directory under /proc to its end. It makes fewer system calls than package
// os, which matters when a busy job leaves little of its CPU limit.
func readProc(name string, read func(fd int, to []byte) (int, error)) (content []byte, ok bool) {
	fd, err := unix.Open("/proc/"+name, unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil, false
	}
	defer unix.Close(fd)
	content = make([]byte, 0, 512)
	for {
		content = slices.Grow(content, 128)
		n, err := read(fd, content[len(content):cap(content)])
		if n <= 0 {
			return content, err == nil
		}
		content = content[:len(content)+n]
	}
}
