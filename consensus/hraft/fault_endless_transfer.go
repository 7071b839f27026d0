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
// When: a transfer races with a step-down, or a second transfer blocks, without a timeout, on a
// server whose replication hangs.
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

// DuringTransfers calls apply, and retries while raft refuses the entry because of a leadership
// transfer. wait must sleep between attempts. If it returns false, DuringTransfers returns raft's
// error, and the entry is not in the log.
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
