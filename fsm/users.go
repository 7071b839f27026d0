package fsm

import "github.com/raftlock/raftlock/fsm/command"

// User returns the identity of the user behind a holder or a waiter that this view has reported.
// It returns "" if the state does not have it.
func (v *View) User(h *command.Holder) string {
	if len(h.Session) == len(ID{}) {
		return v.session(ID(h.Session)).identity
	}
	if h.Agent != "" { // the lock is kept after a client's session, whose owner is its identity
		return h.Owner
	}
	if ex := v.request(keptBy, h.Token).extras(); !ex.asked {
		return ex.by
	}
	return ""
}
