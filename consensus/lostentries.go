package consensus

import (
	"errors"
	"fmt"
	"time"

	"github.com/raftlock/raftlock/telemetry/key"
)

// ErrEntriesLost is passed to Fatal if this server applied some entries and the leader
// has other entries in their place. The applied entries had been committed, so a majority
// of the disks had stored them. Since then some of those disks have lost them: a disk was
// restored from a backup, or two servers ran on copies of one disk. The effects of those
// entries (for example a lock that was granted) are undone.
var ErrEntriesLost = errors.New("the cluster has lost entries that were committed: look for a voter's disk that was restored or copied")

// Every noteEvery, this server stores its applied index under the key storedApplied, so that it
// still knows this after a restart. Older versions of the program ignore the key.
const (
	storedApplied = "RaftLockApplied"
	noteEvery     = time.Second
)

// noteApplied stores the applied index whenever it has changed. It also checks whether this server
// has verified its log by now (LogVerified). That must happen while there is a leader: when the
// leader is gone, it is too late to ask.
func (n *Node) noteApplied() {
	noted := n.notedApplied()
	for n.pause(noteEvery) {
		n.LogVerified()
		applied := n.raft.AppliedIndex()
		if applied <= noted {
			continue
		}
		err := n.raft.Write("note what was applied", func() error { return n.cfg.Stable.SetUint64([]byte(storedApplied), applied) })
		if err != nil {
			return
		}
		noted = applied
	}
}

// notedApplied returns what noteApplied wrote last; 0 if it has written nothing yet.
func (n *Node) notedApplied() uint64 {
	noted, err := n.cfg.Stable.GetUint64([]byte(storedApplied))
	if err != nil {
		return 0
	}
	return noted
}

// refuseCut returns an error if the log must not be cut from the given index on, because this
// server has applied the entry there. If it obeyed, its state would keep the effect of entries that
// no other server has. So the server stops, and cuts the log after its next start, when its
// in-memory state no longer contains their effect. Only a snapshot may still contain that effect.
// Then an operator has to decide (docs/operate.md).
func (n *Node) refuseCut(from uint64) error {
	if !n.started.Load() {
		return nil // raft is still starting; only a follower is told to cut its log
	}
	applied := max(n.raft.AppliedIndex(), n.notedApplied())
	if from > applied {
		return nil
	}
	n.log.Error("the leader asks this server to delete committed log entries", key.Index, from, "applied", applied)
	if err := n.cfg.Stable.SetUint64([]byte(storedApplied), from-1); err != nil {
		return fmt.Errorf("%w (storing the applied index failed too: %w)", ErrEntriesLost, err)
	}
	return fmt.Errorf("%w; entries %d to %d are dropped at the next start", ErrEntriesLost, from, applied)
}
