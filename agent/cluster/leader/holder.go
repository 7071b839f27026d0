package leader

import (
	"bytes"

	"github.com/raftlock/raftlock/agent/link/linkpb"
	"github.com/raftlock/raftlock/fsm"
	"github.com/raftlock/raftlock/fsm/command"
)

// nameHolder adds to the answer f who blocks an acquire, for the agent's log and trace. It reads the state
// machine, so the caller must not hold Leader.mu.
func (l *Leader) nameHolder(c *command.Command, f *linkpb.Proposed, t *traced) {
	refusedBy := f.Result.Holder
	if !waits(f.Result) && (refusedBy == nil || t == nil) {
		return // a refused try did not wait for its holder, so only a trace needs more
	}
	lock, session, seq := acquireOf(c)
	if lock == "" {
		return
	}
	f.HeldBy = refusedBy
	l.replica.Inspect(func(s *fsm.State) {
		info, held := s.Peek().GetOne(lock, 0, "")
		// The lock may have been passed on within the same log entry, even to this request.
		switch {
		case !held:
		case refusedBy != nil && !bytes.Equal(refusedBy.Session, info.Holder.Session):
		case refusedBy == nil && bytes.Equal(info.Holder.Session, session[:]) && (info.Plain || info.Seq == seq):
		default:
			if refusedBy == nil {
				f.HeldBy = info.Holder
			}
			f.HolderPid, f.HolderCommand = info.PID, info.Command
		}
	})
}
