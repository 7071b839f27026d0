package link

import (
	"errors"
	"fmt"

	"github.com/raftlock/raftlock/agent/link/linkpb"
)

// ErrInvalid is wrapped by the errors of the Check functions, and by the error of a Recv that found
// an invalid frame. The peer has a bug or runs an incompatible version, so a retry does not help.
var ErrInvalid = errors.New("invalid frame")

const nameBytesMax = 255

// Version returns the newest version of the protocol that both ends speak. ok is false if
// there is none. A Handler uses it in Admit.
func Version(h *linkpb.Hello) (version uint32, ok bool) {
	version = min(h.GetVersionMax(), VersionMax)
	return version, version >= max(h.GetVersionMin(), VersionMin)
}

// checkHello returns an error if a hello is malformed. It does not decide whether the
// agent is accepted: the Handler does that.
func checkHello(h *linkpb.Hello) error {
	switch {
	case h == nil:
		return fmt.Errorf("%w: the first message must be a hello", ErrInvalid)
	case h.VersionMin == 0 || h.VersionMin > h.VersionMax:
		return fmt.Errorf("%w: hello has an invalid range of versions: %d to %d", ErrInvalid, h.VersionMin, h.VersionMax)
	case h.Incarnation == 0:
		return fmt.Errorf("%w: hello: the agent's incarnation (its random id for this run) must not be 0", ErrInvalid)
	case len(h.Agent) == 0 || len(h.Agent) > nameBytesMax:
		return fmt.Errorf("%w: hello: the agent name must have 1 to %d bytes, got %d", ErrInvalid, nameBytesMax, len(h.Agent))
	case len(h.ClusterId) > nameBytesMax:
		return fmt.Errorf("%w: hello: the cluster id must have at most %d bytes, got %d", ErrInvalid, nameBytesMax, len(h.ClusterId))
	}
	return nil
}

// CheckUp returns an error if a frame must not be sent to the leader. Of a command, it checks only
// the session id. The state machine validates the rest and answers with a refusal, so that an
// unknown command does not close the link.
func CheckUp(f *Up) error {
	switch f := f.GetFrame().(type) {
	case *linkpb.Up_Beat:
		for _, id := range f.Beat.GetExcept() {
			if err := checkID("heartbeat", id); err != nil {
				return err
			}
		}
		return checkNotNil(f.Beat, "heartbeat")
	case *linkpb.Up_Propose:
		if f.Propose.GetCommand() == nil {
			return fmt.Errorf("%w: proposal without a command", ErrInvalid)
		}
		if id := f.Propose.Command.Session; len(id) > 0 {
			return checkID("command", id)
		}
		return nil
	case *linkpb.Up_Query:
		if f.Query.GetQuery() == nil {
			return fmt.Errorf("%w: query is empty or of an unknown kind", ErrInvalid)
		}
		return nil
	}
	return fmt.Errorf("%w: frame to the leader is empty or of an unknown kind", ErrInvalid)
}

// CheckDown returns an error if a frame must not be sent to an agent.
func CheckDown(f *Down) error {
	switch f := f.GetFrame().(type) {
	case *linkpb.Down_Beat:
		return checkNotNil(f.Beat, "heartbeat answer")
	case *linkpb.Down_Proposed:
		if f.Proposed.GetOutcome() == linkpb.Proposed_OUTCOME_APPLIED && f.Proposed.Result == nil {
			return fmt.Errorf("%w: the answer to an applied proposal has no result", ErrInvalid)
		}
		return checkNotNil(f.Proposed, "answer to a proposal")
	case *linkpb.Down_Notice:
		if f.Notice.GetNotice() == nil {
			return fmt.Errorf("%w: notice is empty or of an unknown kind", ErrInvalid)
		}
		return checkID("notice", f.Notice.Session)
	case *linkpb.Down_Query:
		return checkNotNil(f.Query, "answer to a query")
	}
	return fmt.Errorf("%w: frame from the leader is empty or of an unknown kind", ErrInvalid)
}

// checkQuestion returns an error if a question is malformed and must not be answered.
func checkQuestion(q *linkpb.Question) error {
	if len(q.GetFrom()) > nameBytesMax {
		return fmt.Errorf("%w: question: the sender's name must have at most %d bytes, got %d", ErrInvalid, nameBytesMax, len(q.From))
	}
	switch q := q.GetQuestion().(type) {
	case *linkpb.Question_Term:
		return checkNotNil(q.Term, "question")
	case *linkpb.Question_Founding:
		if q.Founding.GetFounding() != nil {
			return nil
		}
	case *linkpb.Question_Members:
		return checkNotNil(q.Members, "question")
	case *linkpb.Question_Read:
		return checkNotNil(q.Read, "question")
	case *linkpb.Question_Order:
		return checkNotNil(q.Order, "question")
	case *linkpb.Question_Recovery:
		if q.Recovery.GetRecovery() != nil {
			return nil
		}
	}
	return fmt.Errorf("%w: question is empty or of an unknown kind", ErrInvalid)
}

func checkID(of string, id []byte) error {
	if len(id) != 16 {
		return fmt.Errorf("%w: %s: a session id must have 16 bytes, got %d", ErrInvalid, of, len(id))
	}
	return nil
}

// checkNotNil returns an error if a message inside a oneof is nil. No decoder produces
// such a message, but a caller in this program can.
func checkNotNil[T any](m *T, what string) error {
	if m == nil {
		return fmt.Errorf("%w: empty %s", ErrInvalid, what)
	}
	return nil
}
