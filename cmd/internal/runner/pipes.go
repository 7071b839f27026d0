//go:build linux && !portable

package runner

import (
	"os"
	"strconv"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// pipeTimeMax is the longest time that a signal waits for the job's pipes to be opened.
	pipeTimeMax = 250 * time.Millisecond
	// pipeTimeUrgent is that limit for a SIGTERM which SIGKILL follows at once, and for both if the lock is gone.
	pipeTimeUrgent = 100 * time.Millisecond
	// starvedFor is how long a warden that woke up late holds no pipes. While it is starved, a millisecond
	// of work can delay its signals by hundreds.
	starvedFor = 5 * time.Second
	// spareDescriptors are left free for finding and signalling processes, and for reaching the agent.
	spareDescriptors = 6
)

// pipeTime returns how long a signal may wait for the pipes, if the watchdog timer fires after timeLeft.
func pipeTime(timeLeft time.Duration) time.Duration { return min(timeLeft/10, pipeTimeMax) }

// starvedAfter returns how late the warden may wake up before it counts as starved. Any CPU limit can pause
// it for up to 100 ms, which matters only near the end of the lease.
func starvedAfter(timeLeft time.Duration) time.Duration {
	if timeLeft < 10*time.Second {
		return 50 * time.Millisecond
	}
	return 150 * time.Millisecond
}

// holdPipes keeps the pipes of the chosen processes open while they are signalled one by one. Otherwise a reader
// that has not had its signal yet could take its writer's death for the end of its input, and publish half
// of it. holdPipes gives up at the deadline. Call release as soon as the signals are sent.
//
// Suspending the job instead would make a shell with job control go on to its next command. Signalling
// readers first would make writers die of SIGPIPE, without their clean-up.
//
// Other goroutines open and close the pipes, because both can block: a process that waits for a socket in
// splice(2) keeps its pipe locked. Until those goroutines end, no further ones start (see reserveThreads).
func (f *family) holdPipes(chosen func(descendant) bool, deadline time.Duration) (release func()) {
	if clock() >= deadline || (f.pipesClosed != nil && !closedBy(f.pipesClosed, deadline)) {
		return func() {}
	}
	pipes := f.findPipes(chosen, deadline)
	if len(pipes) == 0 || clock() >= deadline {
		return func() {}
	}
	var held heldPipes
	opened, closed := make(chan struct{}), make(chan struct{})
	f.pipesClosed = closed
	go func() {
		defer close(opened)
		for _, p := range pipes {
			if clock() >= deadline {
				return
			}
			if fd, ok := p.open(); ok && !held.add(fd) {
				_ = unix.Close(fd)
			}
		}
	}()
	closedBy(opened, deadline)
	return func() {
		go func() {
			defer close(closed)
			held.release()
			<-opened
		}()
	}
}

// closedBy waits until c is closed, or returns false at the deadline.
func closedBy(c <-chan struct{}, deadline time.Duration) bool {
	select {
	case <-c:
		return true
	case <-time.After(deadline - clock()):
		return false
	}
}

// heldPipes has the descriptors that one call of holdPipes has opened.
type heldPipes struct {
	mu       sync.Mutex
	fds      []int
	released bool
}

// add takes a descriptor, or returns false if the others have been released.
func (h *heldPipes) add(fd int) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	if !h.released {
		h.fds = append(h.fds, fd)
	}
	return !h.released
}

func (h *heldPipes) release() {
	h.mu.Lock()
	h.released = true
	h.mu.Unlock()
	for _, fd := range h.fds {
		_ = unix.Close(fd)
	}
}

// pipe is an unnamed pipe. FIFOs are left alone, because opening one wakes those who wait to open it.
type pipe struct {
	name  string   // such as "pipe:[1234]"
	links []string // the descriptors in /proc that lead to it
}

// findPipes returns as many of the chosen processes' pipes as this process has free descriptors for. It leaves
// out those that the job has inherited, since this process has them open anyway.
func (f *family) findPipes(chosen func(descendant) bool, deadline time.Duration) (pipes []*pipe) {
	var limit unix.Rlimit
	_ = unix.Getrlimit(unix.RLIMIT_NOFILE, &limit) // it fails only for wrong arguments
	own, known := descriptorsOf(f.self.pid), map[string]*pipe{}
	for _, link := range own {
		name, _ := os.Readlink(link)
		known[name] = &pipe{}
	}
	f.searchUntil(deadline, func(d descendant) {
		if !chosen(d) {
			return
		}
		for _, link := range descriptorsOf(d.pid) {
			if clock() >= deadline {
				return
			}
			name, _ := os.Readlink(link)
			if p, ok := known[name]; ok {
				p.links = append(p.links, link)
			} else if strings.HasPrefix(name, "pipe:") && uint64(len(own)+len(pipes)+spareDescriptors) < limit.Cur {
				known[name] = &pipe{name, []string{link}}
				pipes = append(pipes, known[name])
			}
		}
	})
	return pipes
}

// descriptorsOf returns the links in /proc of a process's first descriptors, about 340 at most. A server
// may have many thousands, and it is enough to find a pipe at one of its ends.
func descriptorsOf(pid int) (links []string) {
	path := "/proc/" + strconv.Itoa(pid) + "/fd/"
	dir, err := unix.Open(path, unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil
	}
	defer unix.Close(dir)
	var entries [8192]byte
	n, _ := unix.Getdents(dir, entries[:])
	_, _, names := unix.ParseDirent(entries[:max(n, 0)], -1, nil)
	for _, name := range names {
		links = append(links, path+name)
	}
	return links
}

// open opens both ends of the pipe, so that a writer gets no SIGPIPE before its signal either.
func (p *pipe) open() (fd int, ok bool) {
	for _, link := range p.links {
		// The link may lead to another file by now, and opening a device can have effects. O_PATH has none.
		pinned, err := unix.Open(link, unix.O_PATH|unix.O_CLOEXEC, 0)
		if err != nil {
			continue
		}
		link = "/proc/self/fd/" + strconv.Itoa(pinned)
		if name, _ := os.Readlink(link); name == p.name {
			fd, err = unix.Open(link, unix.O_RDWR|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
			_ = unix.Close(pinned)
			return fd, err == nil
		}
		_ = unix.Close(pinned)
	}
	return 0, false
}
