package session

import "math"

// resync says what a session still has to settle with its application and with the cluster. Only its methods
// change it. It is independent of the attachment: a resume can begin while a list is being reconciled.
type resync struct {
	due     bool // the next tick calls sync
	parking bool // acquires are parked until a reconcile is answered

	// listed is true if this agent knows all of the application's holds and waits. After an agent
	// restart it is false until the application sends its list.
	listed bool
	// list has the sequence numbers in the application's list until the cluster has answered it, and is nil
	// otherwise. lists counts the lists received.
	list  map[uint64]struct{}
	lists int
	// newFrom is the lowest sequence number that the application cannot have sent to another agent.
	newFrom uint64
}

// schedule asks for a sync at the next tick.
func (r *resync) schedule() { r.due = true }

// unschedule notes that a sync has begun, or is no longer needed.
func (r *resync) unschedule() { r.due = false }

// park schedules a sync, and holds back all acquires until its reconcile is answered, so that they do not overtake
// one that waits for it.
func (r *resync) park() { r.due, r.parking = true, true }

// stopParking lets acquires through again.
func (r *resync) stopParking() { r.parking = false }

// opened notes that the session is new, and has nothing to list.
func (r *resync) opened() { r.listed = true }

// resumed notes that any request may have gone to another agent, until the application's list says otherwise.
func (r *resync) resumed() { r.newFrom = math.MaxUint64 }

// listReceived stores the application's list. next is the lowest sequence number that it has not used.
func (r *resync) listReceived(list map[uint64]struct{}, next uint64) {
	r.list, r.listed, r.newFrom = list, true, next
	r.lists++
}

// unansweredList returns the number of the list whose answer the application awaits, or 0.
func (r *resync) unansweredList() int {
	if r.list == nil {
		return 0
	}
	return r.lists
}

// listAnswered notes that the application was sent that answer.
func (r *resync) listAnswered() { r.list = nil }
