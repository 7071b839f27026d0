//go:build stepwise

package promise

import (
	"time"

	"github.com/raftlock/raftlock/agent/lease"
	"github.com/raftlock/raftlock/agent/local/plain"
	"github.com/raftlock/raftlock/fsm"
	"github.com/raftlock/raftlock/fsm/command"
)

// owner is an application that uses the first lock without a session. It makes one call at a time.
type owner struct {
	hold
	call *plain.StepwiseCall
}

const ownerName = "owner"

var ownerID = fsm.PlainID(ownerName, names[0])

func (w *world) ownerIsIdle() bool { return w.owner != nil && w.owner.call == nil }
func (w *world) ownerHolds() bool  { return w.ownerIsIdle() && w.owner.token != 0 }

func (w *world) ownerTakes() {
	w.owner.call = w.plain.Start(plainTake(ownerName, w.scenario.ttl, w.scenario.terms))
}

func (w *world) ownerRenews(ttl time.Duration) {
	w.owner.call = w.plain.Start(&command.Command{Kind: &command.Command_PlainRenew{PlainRenew: &command.PlainRenew{
		Owner: ownerName, Lock: names[0], Token: w.owner.token, TtlNanos: uint64(ttl)}}})
}

func (w *world) ownerReleases() {
	w.owner.call = w.plain.Start(plainRelease(ownerName, w.owner.token))
	w.owner.hold = hold{}
}

// answerOwner ends the owner's call if it is answered. The deadline is that of service.plainLock.
func (w *world) answerOwner() {
	o := w.owner
	if o == nil || o.call == nil {
		return
	}
	r, done := o.call.Reply()
	if !done {
		return
	}
	o.call = nil
	if r.GetCode() != command.Code_CODE_OK || len(r.GetStandings()) != 1 {
		return
	}
	if st := r.Standings[0]; st.State == command.Standing_STATE_HELD && !st.Revoked {
		o.hold = hold{token: st.Token, shared: st.Mode == command.Mode_MODE_SHARED,
			deadline: max(o.deadline, lease.HolderDeadline(r.Sent, time.Duration(r.TtlNanos)))}
	}
}
