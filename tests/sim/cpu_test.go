package sim

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlock/raftlock/agent/link"
	"github.com/raftlock/raftlock/agent/link/linkpb"
	"github.com/raftlock/raftlock/fsm/command"
)

// proposing is a link on which one command arrives, again and again.
type proposing struct {
	link.DownConn
	command *command.Command
}

func (p proposing) Recv() ([]*link.Up, error) {
	return []*link.Up{{Frame: &linkpb.Up_Propose{Propose: &linkpb.Propose{Command: p.command}}}}, nil
}

func TestReconcileIsCharged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &command.Command{Kind: &command.Command_Reconcile{Reconcile: &command.Reconcile{Named: make([]*command.Belief, 10)}}}
		began := time.Now()
		if _, err := (chargedLink{proposing{command: c}, newCPU(t.Context(), 1)}).Recv(); err != nil {
			t.Fatal(err)
		}
		if took := time.Since(began); took != 60*time.Microsecond {
			t.Errorf("a session with 10 locks costs %v", took)
		}
	})
}
