package uds

import "github.com/raftlock/raftlock/internal/procstat"

// ancestorsMax limits the reads of /proc for one call of Ancestors.
const ancestorsMax = 1024

// Ancestor identifies a process by the same two values as a Peer.
type Ancestor struct {
	PID        int32
	StartTicks uint64
}

// Ancestors returns the peer's parent, that one's parent and so on, as far as /proc shows them now. An orphan's
// parent is the process that has adopted it. There are none if the peer is hidden or gone. Ancestors can block.
func (p *Peer) Ancestors() (found []Ancestor) {
	if p.StartTicks == 0 {
		return nil
	}
	child := Ancestor{p.PID, p.StartTicks}
	var missed int32 // the parent of child that could not be read
	for range ancestorsMax {
		parent, started := p.kernel.readParent(child.PID)
		if started != child.StartTicks || parent == 0 || parent == missed {
			break
		}
		// A process that started after the child has only reused the parent's PID.
		if _, started = p.kernel.readParent(parent); started == 0 || started > child.StartTicks {
			missed = parent // if it has just exited, the child has a new parent by now
			continue
		}
		child, missed = Ancestor{parent, started}, 0
		found = append(found, child)
	}
	return found
}

// readParent returns the parent's PID and the process's own start time, or zeros if /proc does not show them.
func (k *Kernel) readParent(pid int32) (parent int32, startTicks uint64) {
	line, err := k.stat(pid)
	if err != nil {
		return 0, 0
	}
	stat, _ := procstat.Parse(line)
	return int32(stat.Parent), stat.StartTicks
}
