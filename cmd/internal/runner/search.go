//go:build linux && !portable

package runner

import (
	"maps"
	"os"
	"slices"
	"strconv"
	"time"
)

// search finds the members of a family once. It follows the kernel's lists of children, so its cost
// depends on the job alone. Scanning all of /proc can take longer than the lease, on a crowded host or
// within the job's CPU limit, and is only for parents whose lists cannot be read.
type search struct {
	*family
	visit    func(descendant) // called as soon as a member is found
	ours     bool             // see procIsOurs
	hasLists bool             // the kernel has CONFIG_PROC_CHILDREN
	deadline time.Duration    // when to stop following the lists

	found []descendant     // parents first
	seen  map[int]bool     // this process, the members, and their zombies
	lists map[thread][]int // the lists to read again, as they were last read
}

// rereadsMax limits how often a search reads the lists again, in a job whose processes never stop changing.
const rereadsMax = 4

// search finds the members that the lists of children lead to.
//
// A list can skip a child if an earlier one is reaped while it is read, and an orphan can move to a
// list that was read already. Both change a list, so the lists are read until they stay the same.
func (f *family) search(visit func(descendant)) *search { return f.searchUntil(never, visit) }

// searchUntil is a search that gives up at the deadline.
func (f *family) searchUntil(deadline time.Duration, visit func(descendant)) *search {
	s := &search{family: f, visit: visit, deadline: deadline, ours: procIsOurs(), seen: map[int]bool{f.self.pid: true}, lists: map[thread][]int{}}
	_, s.hasLists = thread{f.self.pid, f.self.pid}.children()
	s.addChildren(f.self.pid, s.readLists(f.self.pid))
	for range rereadsMax {
		if s.expired() || !s.reread() {
			break
		}
	}
	if !s.hasLists {
		s.addCommand()
		s.scan(deadline)
	}
	if len(s.found) == 0 && f.command != 0 { // hidden, in the /proc of another PID namespace
		if d, ok := f.describeHidden(f.command, f.self.pid); ok {
			s.found = append(s.found, d)
			visit(d)
		}
	}
	return s
}

func (s *search) expired() bool { return s.deadline != never && clock() >= s.deadline }

// addCommand adds the command, which is known without any list.
func (s *search) addCommand() {
	if s.ours && s.command != 0 {
		s.addChildren(s.self.pid, []int{s.command})
	}
}

// readLists returns the children of all threads of a process.
func (s *search) readLists(pid int) (all []int) {
	for _, t := range threadsOf(pid) {
		children, _ := t.children()
		if len(children) > 0 || t.id == pid { // the main thread is the one that adopts
			s.lists[t] = children
		}
		all = append(all, children...)
	}
	return all
}

// reread reads the lists again, adds new children, and reports whether a list has changed.
func (s *search) reread() (changed bool) {
	for t, before := range maps.Clone(s.lists) {
		if now, _ := t.children(); !slices.Equal(now, before) {
			s.lists[t], changed = now, true
			s.addChildren(t.pid, now)
		}
	}
	return changed
}

func (s *search) addChildren(parent int, children []int) {
	for _, pid := range children {
		if s.expired() {
			return
		}
		if s.seen[pid] || (s.ours && !isProcess(pid)) {
			continue
		}
		d, ok := readStat(strconv.Itoa(pid))
		if !ok && s.ours { // otherwise the ids in /proc mean nothing to system calls
			d, ok = s.describeHidden(pid, parent)
		}
		if ok {
			s.add(d)
		}
	}
}

// add adds a process and its descendants. One whose parent is no member has only reused a member's PID.
//
// A direct child counts until it is reaped, even as a zombie. It may have forked during the search, so
// the caller must reap it and search again.
func (s *search) add(d descendant) {
	if s.seen[d.pid] || !s.seen[d.parent] || slices.ContainsFunc(s.inherited, d.is) {
		return
	}
	s.seen[d.pid] = true
	children := s.readLists(d.pid) // before visit, which may make them orphans
	if !d.exited || d.parent == s.self.pid {
		s.found = append(s.found, d)
		s.visit(d)
	}
	s.addChildren(d.pid, children)
}

// scanBelowHidden finds the visible children of hidden members, if needed selects one of those members.
// It gives up at the deadline.
func (s *search) scanBelowHidden(needed func(descendant) bool, deadline time.Duration) {
	if s.hasLists && slices.ContainsFunc(s.found, func(d descendant) bool { return d.hidden && !d.exited && needed(d) }) {
		s.scan(deadline)
	}
}

// scan adds the members among all processes in /proc.
func (s *search) scan(deadline time.Duration) {
	all := allProcesses(deadline)
	for before := 0; before < len(s.seen); { // a child can come before its parent
		before = len(s.seen)
		for _, d := range all {
			s.add(d)
		}
	}
}

// listings is how many times allProcesses lists /proc.
const listings = 3

// allProcesses returns the processes in /proc, or those that it has read by the deadline. It lists /proc
// several times, reading only new PIDs each time. A single pass on a big host is slow, and would always
// miss a script that keeps forking a successor and exiting.
func allProcesses(deadline time.Duration) (all []descendant) {
	const batch = 16
	seen := map[string]bool{}
	for range listings {
		dir, err := os.Open("/proc")
		if err != nil {
			break // unlikely: newFamily has read from /proc
		}
		for err == nil && clock() < deadline {
			var names []string
			names, err = dir.Readdirnames(batch)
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
		_ = dir.Close()
	}
	return all
}
