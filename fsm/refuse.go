package fsm

import "github.com/raftlock/raftlock/fsm/command"

func ok() *command.Result { return &command.Result{Code: command.Code_CODE_OK} }

// refuse returns the result of a command that is not carried out. detail is human-readable;
// programs read the code.
func refuse(code command.Code, detail string) *command.Result {
	return &command.Result{Code: code, Detail: detail}
}

// refuseLimit refuses a command because of a limit that the session, the lock or the
// identity has reached.
func refuseLimit(limit command.Limit) *command.Result {
	return &command.Result{Code: command.Code_CODE_LIMIT, Detail: limitDetails[limit], Limit: limit}
}

// refuseHeld refuses a request because somebody else holds the lock, and says who.
func (s *State) refuseHeld(code command.Code, lock string) *command.Result {
	r := refuse(code, detailHeld)
	if hold := s.shownHold(s.lock(lock)); hold != nil && hold.state == stateKept {
		r.Detail = detailKept
	}
	r.Holder = s.holderOf(lock)
	return r
}

func refuseSuperseded() *command.Result {
	return refuse(command.Code_CODE_SUPERSEDED, "the session has been resumed on another connection")
}

var limitDetails = map[command.Limit]string{
	command.Limit_LIMIT_SESSIONS:        "too many sessions of this identity: end some",
	command.Limit_LIMIT_PLAIN_SESSIONS:  "too many sessions of this identity: release some",
	command.Limit_LIMIT_PLAIN_WAITS:     "too many requests of this owner wait for the lock",
	command.Limit_LIMIT_HOLDS_AND_WAITS: "too many holds and waits: of this session, or in the lock's queue",
	command.Limit_LIMIT_ANSWERS:         "too many answers not acknowledged: acknowledge what was received",
	command.Limit_LIMIT_PROCESSES:       "too many processes in the session",
	command.Limit_LIMIT_ENDED:           "too many holds and waits to end at once: repeat the command",
}

const (
	detailHeld       = "somebody else holds the lock"
	detailKept       = "the holder is gone, but the lock stays taken for its minimum time"
	detailNotHeld    = "the session does not hold this lock"
	detailStaleToken = "the lock is held with a different token"
)
