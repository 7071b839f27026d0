package translate

import (
	"fmt"

	"github.com/raftlock/raftlock/agent/link/linkpb"
	"github.com/raftlock/raftlock/fsm/command"
	"github.com/raftlock/raftlock/internal/names"
)

// Holder describes the holder behind which the acquire with the answer f has queued, or for which it was refused.
// It returns "" if f names none. Whoever may take a lock may also read its holder.
func Holder(f *linkpb.Proposed) string {
	h := f.GetHeldBy()
	if h.GetOwner() == "" {
		return ""
	}
	return fmt.Sprintf("%s with token %d", names.Holder(h.Owner, h.Agent, f.HolderCommand, int(f.HolderPid)), h.Token)
}

// Held returns the error text for a try that r has refused. f is the answer that has r, or nil.
func Held(r *command.Result, f *linkpb.Proposed) string {
	if len(r.Holder.GetSession()) == 0 { // the lock is only kept for its minimum time
		return r.Detail
	}
	if f.GetHeldBy() == nil {
		f = &linkpb.Proposed{HeldBy: r.Holder}
	}
	return "lock is held by " + Holder(f)
}
