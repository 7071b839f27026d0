package uds

import (
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// Place is the systemd unit and the Kubernetes pod of a process, derived from its cgroup.
type Place struct {
	// Unit is the systemd unit, such as "bank.service". For a user's process it is the unit that
	// systemd made for the user, such as "session-3.scope" or "user@1000.service", because users can
	// name the cgroups below that freely. Pod is the uid of the Kubernetes pod. Both are empty if
	// there is none.
	Unit, Pod string
	// Known means that the cgroup was visible to the agent, and certainly is that of the connecting
	// process.
	Known bool
}

// initialCgroupNamespace is the inode of the host's cgroup namespace, which shows full cgroup
// paths. It is the same in every kernel.
const initialCgroupNamespace = 0xEFFFFFFB

// readPlace returns the unit and the pod of a process. The caller has to make sure that the PID has
// not been reused. An error means that this agent is out of file descriptors or memory.
func (k *Kernel) readPlace(pid int32) (Place, error) {
	if pid == 0 {
		return Place{}, nil
	}
	lines, err := k.cgroup(pid)
	switch {
	case outOfResources(err):
		return Place{}, err
	case err != nil:
		return Place{}, nil
	}
	path, ok := systemdPath(string(lines))
	if !ok {
		return Place{}, nil
	}
	p := placeOf(path)
	// An agent in a private cgroup namespace sees only relative paths. A pod found in such a path is
	// reliable, but finding no pod or unit proves nothing.
	hidden := !k.wholeCgroups && (path == "/" || strings.HasPrefix(path, "/.."))
	p.Known = p.Pod != "" || !hidden
	return p, nil
}

// systemdPath returns the control group in which systemd keeps a process, from the text of
// /proc/PID/cgroup. Older hosts have several hierarchies, and one of them is systemd's.
func systemdPath(lines string) (path string, ok bool) {
	for line := range strings.Lines(lines) {
		fields := strings.SplitN(strings.TrimSuffix(line, "\n"), ":", 3)
		switch {
		case len(fields) != 3:
		case fields[1] == "name=systemd":
			return fields[2], true
		case fields[0] == "0":
			path, ok = fields[2], true
		}
	}
	return path, ok
}

// podSlice and podDirectory match the control group of a pod, as kubelet makes it with and
// without systemd.
var (
	podSlice     = regexp.MustCompile(`(?:^|-)kubepods(?:-[a-z]+)?-pod([0-9a-f_]+)\.slice$`)
	podDirectory = regexp.MustCompile(`^pod([0-9a-f-]+)$`)
)

// placeOf finds the unit and the pod in the path of a control group. It stops at the first path
// element that is not a slice, because users can create the cgroups below that. For example, the
// path
//
//	/user.slice/user-1000.slice/user@1000.service/app.slice/bank.service
//
// belongs to the unit user@1000.service, and not to bank.service.
func placeOf(path string) (p Place) {
	for name := range strings.SplitSeq(path, "/") {
		slice, directory := podSlice.FindStringSubmatch(name), podDirectory.FindStringSubmatch(name)
		switch {
		case slice != nil:
			p.Pod = strings.ReplaceAll(slice[1], "_", "-")
		case directory != nil:
			p.Pod = directory[1]
		case strings.HasSuffix(name, ".slice"):
		default:
			switch name {
			case "", "..", "kubelet", "kubepods", "burstable", "besteffort":
				continue
			}
			if isUnit(name) {
				p.Unit = strings.TrimPrefix(name, "_") // systemd's escape for names like _cpu.service
			}
			return p
		}
	}
	return p
}

func isUnit(name string) bool {
	return slices.Contains([]string{".service", ".scope", ".socket", ".mount", ".swap"}, filepath.Ext(name))
}
