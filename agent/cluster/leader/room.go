package leader

import (
	"fmt"
	"sync/atomic"

	"github.com/raftlock/raftlock/fsm"
	"github.com/raftlock/raftlock/fsm/command"
	"github.com/raftlock/raftlock/internal/finding"
	"github.com/raftlock/raftlock/internal/typed"
)

// idsSlackMin is the least that request ids may add to a full state, in bytes. See admitAddition.
const idsSlackMin = 1 << 20

// room keeps the state within what the voters' disks can hold.
type room struct {
	stateMax atomic.Int64 // see LimitState
	fault    atomic.Value // a string; see NoteDiskFault

	// Only the proposer uses the rest.
	index  uint64 // the last applied entry when there was room
	fullAt int64  // the size of the state when it became full; -1 while it is not
}

// LimitState sets the size in bytes from which the leader refuses what adds to the state.
func (l *Leader) LimitState(bytes int64) { l.room.stateMax.Store(bytes) }

// NoteDiskFault sets the error of a voter's disk that refuses writes, or "". It only explains a refusal.
func (l *Leader) NoteDiskFault(fault string) { l.room.fault.Store(fault) }

// KeptOutlook names the user with the most kept locks, once kept locks take a quarter of the room. That is
// well before the cluster is full, and no process is left that would show whose they are.
func (l *Leader) KeptOutlook() *finding.Finding {
	var top fsm.Keeper
	var all int64
	l.replica.Inspect(func(s *fsm.State) { top, all = s.TopKeeper() })
	stateMax := l.room.stateMax.Load()
	if top.User == "" || stateMax == 0 || all < stateMax/4 { // without any room, the disks are to blame
		return nil
	}
	return finding.KeptLocks.New(finding.Values{"size": typed.Size(all), "room": typed.Size(stateMax), "user": top.User, "count": top.Locks})
}

// admitAddition refuses a command that would add to a full state. For all others it returns nil.
//
// An acquire by a plain lock's holder is a renewal, but the hold remembers its request id. These ids
// may add a quarter to a full state.
func (l *Leader) admitAddition(c *command.Command, s *fsm.State) *command.Result {
	r, size, stateMax := &l.room, s.Bytes(), l.room.stateMax.Load()
	// A batch that began with room keeps it. Otherwise one copy of a request could be applied, and the
	// next one refused.
	if size < stateMax || s.Index() == r.index {
		if r.fullAt >= 0 && size < stateMax-stateMax/10 {
			r.fullAt = -1
			l.log.Info("the voters' disks have room for new locks again", "state_bytes", size, "state_max_bytes", stateMax)
		}
		r.index = s.Index()
		return nil
	}
	if r.fullAt < 0 {
		r.fullAt = size
		l.log.Warn("refusing new locks: too few voters can store more", "reason", r.refusal(size, stateMax), "state_bytes", size, "state_max_bytes", stateMax)
	}
	if !s.Adds(c) && (size < r.fullAt+max(r.fullAt/4, idsSlackMin) || !s.AddsRequestID(c)) {
		return nil
	}
	return &command.Result{Code: command.Code_CODE_LIMIT, Detail: r.refusal(size, stateMax)}
}

// refusal explains a refusal to the application. Without any room, it does not help to release locks.
func (r *room) refusal(size, stateMax int64) string {
	const free = "free disk space on the hosts that raftlock status names"
	if fault, _ := r.fault.Load().(string); stateMax == 0 && fault != "" {
		return "too few voters can store new locks, because a disk refuses writes: " + fault + "; raftlock status names the hosts"
	}
	if stateMax == 0 {
		return "the cluster is full: too few voters have disk space; " + free
	}
	return fmt.Sprintf("the cluster is full: its locks and sessions take %s, and too few voters have room for more than %s; "+
		"release locks, or %s", typed.Size(size), typed.Size(stateMax), free)
}
