package fsm

import "github.com/raftlock/raftlock/fsm/command"

// User returns the identity of the user behind a holder or a waiter that this view has reported.
// It returns "" if the state does not have it.
func (v *View) User(h *command.Holder) string {
	if len(h.Session) == len(ID{}) {
		return v.session(ID(h.Session)).identity
	}
	return keptUser(v.request(keptBy, h.Token))
}

// keptUser returns the identity of the user who took a kept lock, or "" if the state does not have it.
func keptUser(kept *request) string {
	switch ex := kept.extras(); {
	case ex.agent != "": // the lock is kept after a client's session, whose owner is its identity
		return ex.owner
	case !ex.asked:
		return ex.by
	}
	return ""
}
