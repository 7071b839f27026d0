package session

import "github.com/raftlock/raftlock/fsm/command"

// attachment is a session's phase: whether the cluster knows that the session is at this agent. Only its
// methods change it.
//
//	number  request  phase
//	0       open     opening
//	0       resume   resuming after this agent's start
//	n       nil      attached
//	n       either   attaching again, on the application's new stream
type attachment struct {
	number  uint64           // the cluster's number for the latest open or resume that it has answered
	request *command.Command // an open or resume that is not answered yet
}

// begin starts an open or resume, which replaces any that is pending.
func (a *attachment) begin(request *command.Command) { a.request = request }

// accepted ends the pending open or resume.
func (a *attachment) accepted(number uint64) { *a = attachment{number: number} }

// pending reports whether an open or resume is unanswered. Its answer then decides what becomes of the session.
func (a *attachment) pending() bool { return a.request != nil }

// wasAccepted reports whether the session was ever attached to this run of the agent.
func (a *attachment) wasAccepted() bool { return a.number != 0 }

// opening reports whether the session is new, and so has nothing to lose.
func (a *attachment) opening() bool { return a.request.GetOpen() != nil && !a.wasAccepted() }

// isCurrent reports whether the attachment with this number is in force, and is not being replaced.
func (a *attachment) isCurrent(number uint64) bool { return !a.pending() && a.number == number }

// attached reports whether s can send commands: there is a link, and its open or resume is answered.
func (s *session) attached() bool {
	return s.host.up != nil && s.attachment.wasAccepted() && !s.attachment.pending()
}
