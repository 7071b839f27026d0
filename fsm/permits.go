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

// permitsLess orders the holds of permits by lock, and then by how many permits they have asked for.
func permitsLess(a, b *request) bool {
	if a.lock == b.lock && a.ex.permits != b.ex.permits {
		return a.ex.permits < b.ex.permits
	}
	return shareLess(a, b)
}

// fewestPermits returns the smallest number of permits that a holder of the semaphore l has asked
// for. A permit that is kept for its minimum time counts like a held one.
func (t *tables) fewestPermits(l lock) (permits uint32) {
	t.permits.Ascend(sharesStart(l.name), func(hold *request) bool {
		permits = hold.ex.permits
		return false
	})
	return permits
}
