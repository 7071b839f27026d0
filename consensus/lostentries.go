package consensus

import (
	"errors"
	"fmt"
	"time"

	"github.com/raftlock/raftlock/internal/telemetry/key"
)

// ErrEntriesLost is passed to Fatal if the leader's log conflicts with entries that this server has
// already applied. The cluster has then lost committed entries, and their effects, such as lock
// grants. The cause is a disk restored from a backup, or two servers running on copies of one disk.
var ErrEntriesLost = errors.New("the cluster has lost entries that were committed: look for a voter's disk that was restored or copied")

// The applied index is saved in the stable store every noteEvery, except during a vote, so that it
// survives a restart.
const (
	storedApplied = "RaftLockApplied"
	noteEvery     = time.Second
)

// noteApplied periodically stores the applied index. It also polls LogVerified, which needs a live
// leader: at the next election it would be too late.
func (n *Node) noteApplied() {
	noted := n.notedApplied()
	for n.pause(noteEvery) {
		n.LogVerified()
		applied := n.raft.AppliedIndex()
		if applied <= noted || n.raft.Voting() { // raft.db makes one write at a time, and an election must not wait
			continue
		}
		err := n.raft.Write("store the applied index", func() error { return n.cfg.Stable.SetUint64([]byte(storedApplied), applied) })
		if err != nil {
			return
		}
		noted = applied
	}
}

// notedApplied returns the applied index saved in the stable store, or 0 if there is none.
func (n *Node) notedApplied() uint64 {
	noted, err := n.cfg.Stable.GetUint64([]byte(storedApplied))
	if err != nil {
		return 0
	}
	return noted
}

// refuseCut returns an error if truncating the log at from would delete applied entries, which
// would make this replica's state diverge. The server then stops, and truncates after its restart,
// when the state is rebuilt. If a snapshot already includes those entries, an operator has to
// decide (docs/operate.md).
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
