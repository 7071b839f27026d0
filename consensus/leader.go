package consensus

import (
	"context"

	"github.com/raftlock/raftlock/fsm"
	"github.com/raftlock/raftlock/fsm/command"
)

// Leader does the leader's work during one leadership. Config.Lead makes it. Lead and all
// methods are called on one goroutine. None may block, or make a call into Leadership that
// waits.
//
// Lead and Admit run with the state machine's mutex held. To avoid deadlock, they must not call
// Node's StaleView, Inspect or Read, or take any mutex that is held around such calls.
type Leader interface {
	// Admit may answer a command without logging it, by returning a result. s is the state after
	// all earlier batches. touched is true if an earlier command in this batch concerns the same
	// session. The answer is sent without confirming leadership, so it may be stale.
	Admit(c *command.Command, s *fsm.State, touched bool) *command.Result
	// Overlaps reports whether a command may enter the log while earlier batches are in flight. Admit
	// must treat those like the beginning of the command's own batch: s may lack them, their events
	// were not reported, and touched covers them. If Admit answers then, the answer is dropped, and
	// the whole batch is admitted again later. So Admit must be safe to repeat for such a command.
	Overlaps(c *command.Command) bool
	// Event reports one effect of an applied command. Events arrive in log order.
	Event(e fsm.Event)
	// Deposed is called once, when the leadership has ended, also when the node closes.
	// Every outstanding proposal was answered before the call.
	Deposed()
}

// Asker queries other voters' agents over the peer port. Its methods must return an error if the
// answer has the wrong server id or cluster id.
//
// AskTerm must send a new request: an answer already in flight does not prove current leadership.
// It must return when ctx ends. Each server has at most four calls of AskTerm in flight.
type Asker interface {
	AskTerm(ctx context.Context, server ServerID, address string) (term uint64, err error)
	// AskVoter asks a member where its log ends. If candidate is not nil, it also asks
	// whether the member's vote counts for that candidate (Node.CheckLog).
	AskVoter(ctx context.Context, server ServerID, address string, candidate *Candidate) (Voter, error)
}
