package leader

import (
	"testing"

	"github.com/raftlock/raftlock/fsm/command"
)

// Admit lets these pass only if nothing newer contradicts them. An expiry, for example, must not
// follow a renewal that is in flight.
func TestCommandsThatAdmitJudgesDoNotOverlap(t *testing.T) {
	end := func(reason command.EndReason) *command.Command {
		return &command.Command{Kind: &command.Command_End{End: &command.End{Reason: reason}}}
	}
	var l Leader
	for _, c := range []*command.Command{
		end(command.EndReason_END_REASON_EXPIRED),
		{Kind: &command.Command_Reconcile{Reconcile: &command.Reconcile{}}},
		{Kind: &command.Command_ReconcilePage{ReconcilePage: &command.ReconcilePage{}}},
		{Kind: &command.Command_PlainRelease{PlainRelease: &command.PlainRelease{}}},
	} {
		if l.Overlaps(c) {
			t.Errorf("%v overlaps", c)
		}
	}
	if !l.Overlaps(end(command.EndReason_END_REASON_CLOSED)) {
		t.Error("the end of a session that was closed waits")
	}
}
