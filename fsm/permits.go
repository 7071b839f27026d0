package fsm

import "github.com/raftlock/raftlock/fsm/command"

// Permits returns how many permits a holder of a lock has asked for, or 0 if the lock is no semaphore.
// The holder must be one that this view has reported.
func (v *View) Permits(name string, h *command.Holder) (permits uint32) {
	if h.GetMode() != command.Mode_MODE_PERMIT {
		return 0
	}
	v.shares.Ascend(&request{lock: name, ex: &extras{number: h.Permit}}, func(hold *request) bool {
		permits = hold.extras().permits
		return false
	})
	return permits
}

// OtherPermits compares a number of permits with that of one holder of a lock: the one with the lowest
// permit, leaving out the holder with this token. If the numbers differ, it describes that holder.
func (v *View) OtherPermits(name string, permits uint32, token uint64) (holder LockInfo, differs bool) {
	l := v.lock(name)
	for hold := range v.holds(l) {
		if hold.mode() != modePermit {
			break
		}
		if hold.token == token {
			continue
		}
		if hold.extras().permits == permits {
			break
		}
		return v.describeHold(l, hold), true
	}
	return LockInfo{}, false
}
