package hraft

import (
	"errors"
	"time"

	"github.com/hashicorp/raft"
)

// The fault (hashicorp/raft#696): a leader refuses every entry for ever, with
// raft.ErrLeadershipTransferInProgress, although it still leads and its transfer ended
// long ago.
//
// When: a transfer races with a step-down. Or a second transfer goes to a server whose
// replication hangs: it waits at a point where nothing can stop it.
//
// The repair: a refused entry is tried again, because normally a transfer soon ends. If
// it takes longer than transferTimeouts, the caller gets ErrTransferStuck and must stop
// the server, since only a restart helps.
//
// Test: TestTransferThatNeverEnds in package consensus.

// ErrTransferStuck means that raft refuses every entry because of a leadership transfer
// that ended long ago.
var ErrTransferStuck = errors.New("a leadership transfer is stuck and blocks all commits; restart the agent")

const (
	// transferTimeouts is how long a leadership transfer may block entries before it counts as
	// stuck, as a number of election timeouts.
	transferTimeouts = 3
	// transferPause is the pause before a refused entry is tried again.
	transferPause = 20 * time.Millisecond
)

// DuringTransfers calls apply, and calls it again as long as raft refuses the entry
// because of a leadership transfer. Before each repetition it calls wait, which must wait
// for the given time. If wait returns false, DuringTransfers gives up and returns raft's
// refusal: the entry is certainly not in the log.
func (r *Raft) DuringTransfers(apply func() (any, error), wait func(time.Duration) bool) (any, error) {
	for tries := 0; ; tries++ {
		answer, err := apply()
		if !errors.Is(err, raft.ErrLeadershipTransferInProgress) || !wait(transferPause) {
			return answer, err
		}
		if time.Duration(tries)*transferPause > transferTimeouts*r.cfg.ElectionTimeout {
			return nil, ErrTransferStuck
		}
	}
}
