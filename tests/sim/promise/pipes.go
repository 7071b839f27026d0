//go:build stepwise

package promise

import "github.com/raftlock/raftlock/agent/link"

// A pipe is a queue, or a goroutine that waits for its turn. Of those that have work and are not
// delayed, the first takes a step. So answers travel before the next request does.
type pipe int

const (
	linesDown pipe = iota
	streamDown
	linkDown
	endConfirm
	beginConfirm
	answer
	commit
	propose
	deposedPropose
	oldLinkUp
	linkUp
	oldStreamUp
	streamUp
	linesUp
	agentTimer
	endSweep
	beginSweep
	relink
	dial
	atRest // no pipe has work
)

// pipes says when each pipe has work, and what its step is. A step returns what the trace shows of it.
var pipes = [atRest]struct {
	name    string
	hasWork func(*world) bool
	step    func(*world) any
}{
	linesDown: {"client reads",
		func(w *world) bool {
			return w.speaksLines() && (len(w.stream.socket.down) > 0 || w.stream.socket.closed)
		},
		func(w *world) any {
			if len(w.stream.socket.down) == 0 {
				w.breakStream()
				return nil
			}
			m := pop(&w.stream.socket.down)
			w.app.(*linesClient).receive(m)
			return m
		}},
	streamDown: {"agent to application",
		func(w *world) bool {
			return w.stream != nil && w.stream.agent.Readable() && !(w.speaksLines() && w.stream.socket.closed)
		},
		func(w *world) any {
			if w.speaksLines() {
				return w.stream.translate()
			}
			r := w.stream.agent.Next()
			if r == nil || w.app.(*sdkClient).sdk.Receive(r) != nil {
				w.breakStream()
			}
			return r
		}},
	linkDown: {"leader to agent",
		func(w *world) bool { return w.link != nil && (w.link.end.Queued() > 0 || w.link.end.Ended()) },
		func(w *world) any {
			if w.link.end.Queued() == 0 {
				w.breakLink()
				return nil
			}
			f := w.link.end.Next()
			w.parts().Receive([]*link.Down{f})
			w.answerOwner()
			return f
		}},
	// A round that began before an election may succeed after it.
	endConfirm: {"confirm ends",
		func(w *world) bool { return w.link != nil && w.link.confirming > w.link.confirmed },
		func(w *world) any {
			w.link.confirmed = w.link.confirming
			w.link.end.AnswerBeat(w.link.confirmed)
			return nil
		}},
	beginConfirm: {"confirm begins",
		func(w *world) bool {
			c := w.link
			return c != nil && c.to == w.leader && c.confirming == c.confirmed && c.end.LastBeat() > c.confirmed
		},
		func(w *world) any { w.link.confirming = w.link.end.LastBeat(); return nil }},
	answer: {"answer",
		func(w *world) bool { return w.leader.proposer.Unanswered() > 0 },
		func(w *world) any { w.leader.proposer.Answer(); w.leader.stuckWith = 0; return nil }},
	commit: {"commit",
		func(w *world) bool { return w.leader.proposer.Uncommitted() > 0 },
		func(w *world) any { return w.commit() }},
	propose: {"propose",
		func(w *world) bool { return w.leader.canBegin() },
		func(w *world) any { w.leader.begin(); return nil }},
	deposedPropose: {"deposed leader goes on",
		func(w *world) bool {
			return w.deposed != nil && (w.deposed.proposer.Unanswered() > 0 || w.deposed.canBegin())
		},
		func(w *world) any {
			if d := w.deposed; d.proposer.Unanswered() > 0 {
				d.proposer.Answer()
				d.stuckWith = 0
			} else {
				d.begin()
			}
			return nil
		}},
	oldLinkUp: {"former agent to leader",
		func(w *world) bool { return w.oldLink != nil && len(w.oldLink.up) > 0 },
		func(w *world) any { return w.oldLink.deliver() }},
	linkUp: {"agent to leader",
		func(w *world) bool { return w.link != nil && len(w.link.up) > 0 },
		func(w *world) any { return w.link.deliver() }},
	oldStreamUp: {"broken stream to agent",
		func(w *world) bool { return w.oldStream != nil },
		func(w *world) any {
			r := pop(&w.oldStream.up)
			if w.oldStream.agent.Handle(r); len(w.oldStream.up) == 0 {
				w.endOldStream()
			}
			return r
		}},
	streamUp: {"application to agent",
		func(w *world) bool { return w.stream != nil && len(w.stream.up) > 0 },
		func(w *world) any { r := pop(&w.stream.up); w.stream.agent.Handle(r); return r }},
	linesUp: {"agent reads",
		func(w *world) bool { return w.speaksLines() && len(w.stream.socket.up) > 0 },
		func(w *world) any { return w.stream.readLine() }},
	agentTimer: {"agent's timer",
		func(w *world) bool { return w.timerDue },
		func(w *world) any { w.timerDue = false; w.host.Tick(); w.plain.Retry(); return nil }},
	endSweep: {"sweeper has confirmed",
		func(w *world) bool { return w.leader.expiring },
		func(w *world) any {
			w.leader.expiring = false
			w.leader.ProposeExpiries()
			w.leader.ProposeTimes()
			return nil
		}},
	beginSweep: {"sweeper",
		func(w *world) bool { return w.leader.sweepDue && !w.leader.expiring },
		func(w *world) any {
			if w.leader.sweepDue, w.leader.expiring = false, w.leader.AnyExpired(); !w.leader.expiring {
				w.leader.ProposeTimes()
			}
			return nil
		}},
	relink: {"link to the leader",
		func(w *world) bool { return w.link == nil || w.link.to != w.leader },
		func(w *world) any { w.linkTo(w.leader); return nil }},
	dial: {"dial",
		func(w *world) bool { return w.stream == nil && w.app != nil && !w.app.ended() },
		func(w *world) any {
			w.stream = &stream{agent: w.host.Accept(process(1))}
			w.app.connect(w.stream)
			return nil
		}},
}

func (w *world) speaksLines() bool { return w.stream != nil && w.stream.socket != nil }

func (c *conn) deliver() *link.Up {
	f := pop(&c.up)
	c.to.endings.noteFrame(f)
	c.end.Handle(f)
	return f
}

func (w *world) delay(p pipe)          { w.delayed |= 1 << p }
func (w *world) isDelayed(p pipe) bool { return w.delayed&(1<<p) != 0 }

func (w *world) resume(all ...pipe) {
	for _, p := range all {
		w.delayed &^= 1 << p
	}
}

// next returns the pipe whose turn it is.
func (w *world) next() (p pipe) {
	for p < atRest && (w.isDelayed(p) || !pipes[p].hasWork(w)) {
		p++
	}
	return p
}
