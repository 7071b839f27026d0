//go:build stepwise

package leader

import (
	"slices"
	"time"

	"github.com/raftlock/raftlock/agent/lease"
	"github.com/raftlock/raftlock/agent/link"
	"github.com/raftlock/raftlock/agent/link/linkpb"
	"github.com/raftlock/raftlock/fsm"
	"github.com/raftlock/raftlock/fsm/command"
)

// Stepwise runs a Leader one step at a time, for tests/sim/promise. Its caller plays the confirm rounds.
type Stepwise struct{ *Leader }

// StartStepwise is Start without the sweeper.
func StartStepwise(cfg Config, s *fsm.State) Stepwise {
	l := newLeader(cfg)
	l.adopt(s)
	return Stepwise{l}
}

// Deposed implements consensus.Leader.
func (l Stepwise) Deposed() { l.Close() }

// Awake says that the process was not paused since it last read the clock.
func (l Stepwise) Awake() { l.lastLook = l.clock() }

// AnyExpired, ProposeExpiries and ProposeTimes are the steps of the sweeper.
func (l Stepwise) AnyExpired() bool { return l.anyExpired() }
func (l Stepwise) ProposeExpiries() { l.proposeExpiries() }
func (l Stepwise) ProposeTimes()    { l.logElapsed(l.logTick(sweepInterval)) }

// MayEndBefore reports whether the leader may end a session before its clock shows t.
func (l Stepwise) MayEndBefore(id fsm.ID, t time.Duration) bool {
	return l.leases.MayEnd(id) || slices.ContainsFunc(l.leases.Expired(t, sweepMax), func(x lease.Expired) bool { return x.ID == id })
}

// MayReleaseBefore reports whether the leader may release a revoked hold before its clock shows t.
func (l Stepwise) MayReleaseBefore(h lease.Hold, t time.Duration) bool {
	return l.leases.MayRelease(h) || slices.Contains(l.leases.ExpiredHolds(t, sweepMax), h)
}

// StepwiseLink is the leader's end of a link.
type StepwiseLink struct{ *downlink }

// Accept is the beginning of Serve. It returns false if the leader refuses the link.
func (l Stepwise) Accept(hello *linkpb.Hello) (StepwiseLink, bool) {
	d := l.newDownlink(hello, nil)
	return StepwiseLink{d}, l.registerLocked(d)
}

// Handle handles a frame, and End is the end of Serve.
func (d StepwiseLink) Handle(f *link.Up) {
	if !d.handle(f) {
		d.End()
	}
}

func (d StepwiseLink) End() { d.leader.unregister(d.downlink) }

// Refuse answers a proposal without the log, as a tenant's guard does.
func (d StepwiseLink) Refuse(p *linkpb.Propose, code command.Code) {
	d.answer(p, p.Command, &command.Result{Code: code}, nil, nil, 0)
}

// LastBeat and AnswerBeat are what answerBeats does before and after a confirm round.
func (d StepwiseLink) LastBeat() uint64 { return d.lastBeat.Load() }

func (d StepwiseLink) AnswerBeat(number uint64) {
	d.Send(&link.Down{Frame: &linkpb.Down_Beat{Beat: &linkpb.BeatAnswer{Number: number, Applied: d.leader.changes.Index()}}})
}
