package guard

import (
	"cmp"
	"errors"

	"google.golang.org/protobuf/proto"

	"github.com/raftlock/raftlock/agent/link"
	"github.com/raftlock/raftlock/agent/link/linkpb"
	"github.com/raftlock/raftlock/consensus"
	"github.com/raftlock/raftlock/fsm"
	"github.com/raftlock/raftlock/fsm/command"
)

// handle handles one frame, and returns false if the link must end. It waits while the tenant is over
// its pace.
func (s *Sidecar) handle(f *link.Up) bool {
	if b := f.GetBeat(); b != nil && s.overtaken(b) {
		return true
	}
	if !s.pace.await(s.ctx, 1+proto.Size(f)/bytesPerUnit) {
		return false
	}
	if b := f.GetBeat(); b != nil {
		return s.beat(b)
	}
	if scrape := f.GetQuery().GetTenant() != nil && f.GetQuery().Upkeep; !scrape {
		s.mu.Lock()
		s.count++
		s.mu.Unlock()
	}
	if q := f.GetQuery(); q != nil {
		return s.read(q)
	}
	return f.GetPropose() != nil && s.link.Propose(f.GetPropose())
}

// beat passes a heartbeat on, without the fields that are about Raft servers.
func (s *Sidecar) beat(b *linkpb.Beat) bool {
	s.tokenInFile.Store(b.TokenInFile)
	s.beating.Lock()
	defer s.beating.Unlock()
	if s.overtaken(b) {
		return true
	}
	s.lastBeat.Store(b.Number)
	return s.link.Beat(b.Number, b.Except)
}

// overtaken reports whether a later heartbeat has been handled.
func (s *Sidecar) overtaken(b *linkpb.Beat) bool { return b.Number < s.lastBeat.Load() }

// Check refuses a valid command that the tenant may never send. For all others it returns nil.
func (s *Sidecar) Check(c *command.Command) *command.Result {
	return s.refuse(s.checkCommand(c), acquiredLock(c))
}

// Reserve waits for room in the queue of proposals, and returns p with the checks that need the state.
// The room is given back when the proposal is answered, or by undo. ok is false if the link has ended.
func (s *Sidecar) Reserve(p consensus.Proposal, frame *linkpb.Propose) (guarded consensus.Proposal, undo func(), ok bool) {
	slots := slotsOf(p.Command, proto.Size(frame))
	if s.slots.Acquire(s.ctx, slots) != nil {
		return p, nil, false
	}
	if s.guard.slots.Acquire(s.ctx, slots) != nil {
		s.slots.Release(slots)
		return p, nil, false
	}
	undo = func() {
		s.guard.slots.Release(slots)
		s.slots.Release(slots)
	}
	guarded = p
	guarded.Check = func(state *fsm.State) *command.Result { return s.admit(p.Command, state) }
	guarded.Done = func(r *command.Result, err error) {
		undo()
		if r.GetCode() == command.Code_CODE_OK || errors.Is(err, consensus.ErrUnknown) {
			s.auditForce(p.Command)
		}
		p.Done(forTenant(r), err)
	}
	return guarded, undo, true
}

// forTenant replaces the refusal of a full cluster, whose advice only the operator can follow. r may be nil.
func forTenant(r *command.Result) *command.Result {
	if r.GetCode() == command.Code_CODE_LIMIT && r.Limit == command.Limit_LIMIT_UNSPECIFIED {
		return &command.Result{Code: r.Code, Detail: "the disks of the cluster's servers take no more locks; tell the cluster's operator"}
	}
	return r
}

// admit decides on a command that leaves the queue of proposals. It returns nil if the command may enter
// the log.
func (s *Sidecar) admit(c *command.Command, state *fsm.State) *command.Result {
	if r := s.checkSession(c, state); r != nil {
		return r
	}
	if c.GetSetProgram() != nil { // it is part of an acquire, which is counted and audited
		return s.checkMemory(c, state)
	}
	if s.farOverMemory(state) {
		c.AckAbove = nil // the state machine may ignore these too (command.SinglesMax)
	}
	r := cmp.Or(s.checkUpgrade(c, state), s.checkMemory(c, state))
	if r == nil && state.Adds(c) {
		r = s.checkRate()
	}
	s.pace.spend(workOf(c, state))
	return s.refuse(r, acquiredLock(c))
}

// acquiredLock returns the lock that c asks for, or "".
func acquiredLock(c *command.Command) string {
	return cmp.Or(command.AcquireOf(c).GetLock(), command.PlainAcquireOf(c).GetLock())
}

// Subscribed counts a subscription of the link to a plain wait.
//
// Subscriptions are not in the state, so the quota misses them. Closing the link drops them, and costs
// an honest sidecar nothing: it subscribes again for the waits that it still has.
func (s *Sidecar) Subscribed() {
	if s.subscriptions.Add(1)*fsm.RecordBytes > 2*s.tenant.Quotas.Memory {
		s.link.Close()
	}
}

// Unsubscribed undoes Subscribed.
func (s *Sidecar) Unsubscribed() { s.subscriptions.Add(-1) }

// Sending removes from a frame what the tenant may not see, and counts it until Conn has sent it.
func (s *Sidecar) Sending(f *link.Down) {
	s.hide(f)
	bytes, pace := proto.Size(f), s.pace
	if f.GetQuery().GetChanges() != nil {
		pace = s.watchPace
	}
	pace.spend(bytes / bytesPerUnit)
	s.queued(s, frameBytes+bytes)
}

// Conn returns the connection on which the leader sends to this sidecar.
func (s *Sidecar) Conn() link.DownConn { return meteredConn{s.conn, s} }

// meteredConn tells a tenant's account what was sent.
type meteredConn struct {
	link.DownConn
	sidecar *Sidecar
}

func (c meteredConn) Send(frames []*link.Down) error {
	bytes := 0
	for _, f := range frames {
		bytes += frameBytes + proto.Size(f)
	}
	defer c.sidecar.queued(c.sidecar, -bytes)
	return c.DownConn.Send(frames)
}
