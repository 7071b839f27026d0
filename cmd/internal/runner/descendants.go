//go:build linux && !portable

package runner

import (
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// descendant is a process as /proc/PID/stat shows it. All ids are those of the PID namespace
// of /proc, which need not be the namespace of this process.
type descendant struct {
	pid, parent, group, session int
	started                     uint64 // start time; detects PID reuse
	ignored                     uint64 // bit n-1 is set if the process ignores signal n
	exited                      bool   // a zombie
	// hidden is true if /proc does not show the process (see hidden.go), and ownChild if it is also a
	// child of this process.
	hidden, ownChild bool
}

// clockTick is the unit of a start time, which counts from the boot.
const clockTick = 10 * time.Millisecond

// parseStat reads a line of /proc/PID/stat.
func parseStat(stat string) (d descendant, ok bool) {
	// The process name is in parentheses and can contain any character, even parentheses.
	const state, parent, group, session, threads, started, ignored = 0, 1, 2, 3, 17, 19, 30
	pid, _, _ := strings.Cut(stat, " ")
	fields := strings.Fields(stat[strings.LastIndexByte(stat, ')')+1:])
	if len(fields) <= ignored {
		return d, false
	}
	number := func(text string) uint64 {
		n, _ := strconv.ParseUint(text, 10, 64) // the -1 of a process that is being reaped becomes 0
		return n
	}
	return descendant{
		pid: int(number(pid)), parent: int(number(fields[parent])), group: int(number(fields[group])), session: int(number(fields[session])),
		started: number(fields[started]), ignored: number(fields[ignored]),
		// A process whose main thread has exited also shows state Z, so count its threads too.
		exited: fields[state] == "X" || fields[state] == "Z" && number(fields[threads]) <= 1,
	}, true
}

// readStat reads /proc/NAME/stat, where name is a PID or "self". It returns false if the process is
// gone.
func readStat(name string) (descendant, bool) {
	stat, _ := os.ReadFile("/proc/" + name + "/stat")
	return parseStat(string(stat))
}

// listings is how many times allProcesses lists /proc.
const listings = 3

// allProcesses returns the processes in /proc. It lists /proc several times, reading only new PIDs
// each time. A single pass on a big host is slow, and would always miss a script that keeps forking
// a successor and exiting.
func allProcesses() (all []descendant) {
	seen := map[string]bool{}
	for range listings {
		dir, err := os.Open("/proc")
		if err != nil {
			break // unlikely: newFamily has read from /proc
		}
		names, _ := dir.Readdirnames(0)
		_ = dir.Close()
		for _, name := range names {
			if name[0] < '1' || name[0] > '9' || seen[name] {
				continue
			}
			seen[name] = true
			if d, ok := readStat(name); ok {
				all = append(all, d)
			}
		}
	}
	return all
}

func (d descendant) is(other descendant) bool {
	return d.pid == other.pid && d.started == other.started
}

func (d descendant) ignores(s syscall.Signal) bool { return s > 0 && d.ignored&(1<<(s-1)) != 0 }

// isWarden reports whether the process is the warden (lock-holding child) of a raftlock run that
// has started its command.
func (d descendant) isWarden() bool {
	if d.session != d.pid {
		return false
	}
	args, _ := os.ReadFile("/proc/" + strconv.Itoa(d.pid) + "/cmdline")
	return strings.HasPrefix(string(args), "raftlock\x00"+WardenCommand+"\x00")
}

// signal sends signals to the process, and is safe against PID reuse. Errors are ignored: the
// process has exited or belongs to another user, and the next scan of /proc shows which.
func (d descendant) signal(signals ...syscall.Signal) {
	if d.exited {
		return
	}
	if d.hidden {
		d.signalHidden(signals)
		return
	}
	name := strconv.Itoa(d.pid)
	dir, err := unix.Open("/proc/"+name, unix.O_RDONLY|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	if err != nil {
		return
	}
	defer unix.Close(dir)
	if now, ok := readStat(name); !ok || !now.is(d) {
		return
	}
	for _, s := range signals {
		// Before Linux 5.1, and under some seccomp filters, only kill(2) is available.
		if err := unix.PidfdSendSignal(dir, s, nil, 0); err != nil && err != unix.ESRCH && procIsOurs() {
			_ = unix.Kill(d.pid, s)
		}
	}
}

// procIsOurs reports whether /proc shows the PID namespace of this process.
func procIsOurs() bool {
	self, _ := os.Readlink("/proc/self")
	return self == strconv.Itoa(os.Getpid())
}

// family is the descendants of this process. This process is their subreaper: it adopts those
// whose parent exits, so none of them can escape.
type family struct {
	self descendant // this process as newFamily saw it, with the caller's group and session
	// group and session are the caller's too, and command is the command's process until it is reaped.
	// These ids are of this process's PID namespace.
	group, session, command int
	// inherited are the descendants that this process had at its start, from a shell that ran
	// it with exec. They and their own descendants are never signalled.
	inherited []descendant
}

func newFamily() (*family, error) {
	if err := unix.Prctl(unix.PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0); err != nil {
		return nil, fmt.Errorf("become the subreaper of the command's processes: %w", err)
	}
	self, ok := readStat("self")
	if !ok {
		return nil, fmt.Errorf("cannot read /proc/self/stat: %w; mount /proc", os.ErrNotExist)
	}
	f := &family{self: self, group: unix.Getpgrp(), session: loginSession()}
	if unix.Waitid(unix.P_ALL, 0, new(unix.Siginfo), unix.WEXITED|unix.WNOHANG|unix.WNOWAIT, nil) != unix.ECHILD {
		f.inherited = f.members()
	}
	return f, nil
}

// members returns the descendants, parents first. Killing in this order keeps a shell from starting
// its next command when its child dies.
//
// A direct child is included until it is reaped, even as a zombie. It may have forked after /proc
// was listed, so the caller must reap it and scan again.
func (f *family) members() []descendant {
	children := map[int][]descendant{}
	for _, d := range allProcesses() {
		children[d.parent] = append(children[d.parent], d)
	}
	found, seen := []descendant{f.self}, map[int]bool{f.self.pid: true}
	for i := 0; i < len(found); i++ {
		for _, d := range f.addHidden(found[i].pid, children[found[i].pid]) {
			// A process can change its parent during the listing, and reused ids could form a loop.
			if !seen[d.pid] && !slices.ContainsFunc(f.inherited, d.is) {
				found, seen[d.pid] = append(found, d), true
			}
		}
	}
	return slices.DeleteFunc(found[1:], func(d descendant) bool { return d.exited && d.parent != f.self.pid })
}

// signal sends signals to the descendants that chosen selects, and returns those descendants.
func (f *family) signal(chosen func(descendant) bool, signals ...syscall.Signal) []descendant {
	members := slices.DeleteFunc(f.members(), func(d descendant) bool { return !chosen(d) })
	for _, d := range members {
		d.signal(signals...)
	}
	return members
}

// kill sends SIGKILL to the descendants that chosen selects, and returns them. The caller repeats
// until none is left. A nested run's warden, which holds that run's lock, is spared until its
// children are gone, so that the lock is not freed early.
func (f *family) kill(chosen func(descendant) bool) (left []descendant) {
	members, parents := f.members(), map[int]bool{}
	for _, d := range members {
		parents[d.parent] = true
	}
	for _, d := range members {
		if !chosen(d) {
			continue
		}
		left = append(left, d)
		if !parents[d.pid] || !d.isWarden() {
			d.signal(syscall.SIGKILL)
		}
	}
	return left
}

func everybody(descendant) bool { return true }

// inGroup reports whether a descendant is still in the caller's process group.
func (f *family) inGroup(d descendant) bool { return d.group == f.self.group }

// inSession reports whether a descendant is still in the caller's login session. A daemon has left
// it with setsid.
func (f *family) inSession(d descendant) bool { return d.session == f.self.session }

// reap collects the children that have exited, and reports whether any child is left.
func reap(exited func(pid int, status syscall.WaitStatus)) (left bool) {
	for {
		var status syscall.WaitStatus
		switch pid, err := syscall.Wait4(-1, &status, syscall.WNOHANG|syscall.WALL, nil); {
		case err == syscall.EINTR:
		case err != nil || pid == 0:
			return err == nil
		default:
			exited(pid, status)
		}
	}
}

// idsOf formats the PIDs for ps -p. Without any, the processes exist but could not be found.
func idsOf(members []descendant) string {
	const most = 10
	if len(members) == 0 {
		return "hidden in /proc"
	}
	var ids []string
	for _, d := range members[:min(len(members), most)] {
		ids = append(ids, strconv.Itoa(d.pid))
	}
	return strings.Join(ids, ",")
}
