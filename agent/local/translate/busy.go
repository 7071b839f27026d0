package translate

import (
	"github.com/raftlock/raftlock/agent/link/linkpb"
	"github.com/raftlock/raftlock/fsm/command"
	"github.com/raftlock/raftlock/internal/names"
)

// Holder describes the holder behind which the acquire with the answer f has queued, or returns "" if f names
// none. A client adds the place in the queue. Whoever may take a lock may also read its holder.
func Holder(f *linkpb.Proposed) string {
	if f.GetHeldBy().GetOwner() == "" {
		return ""
	}
	return hold(f.HeldBy, f, 0)
}

// Held returns the error text for a try that r has refused. f is the answer that has r, or nil.
func Held(r *command.Result, f *linkpb.Proposed) string {
	if len(r.Holder.GetSession()) == 0 { // the lock is only kept for its minimum time
		return r.Detail
	}
	return "lock is held by " + hold(r.Holder, f, f.GetWaiters())
}

func hold(h *command.Holder, f *linkpb.Proposed, waiters uint64) string {
	return names.Hold{
		Owner: h.Owner, Agent: h.Agent, Command: f.GetHolderCommand(), PID: int(f.GetHolderPid()), Token: h.Token,
		Shared: h.Mode == command.Mode_MODE_SHARED, Permit: h.Mode == command.Mode_MODE_PERMIT, Holders: f.GetHolders(), Waiters: waiters,
	}.String()
}
