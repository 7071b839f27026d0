//go:build stepwise

package promise

import (
	"slices"

	"github.com/raftlock/raftlock/agent/link"
	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/fsm/command"
)

// An event is something that the search can make happen.
type event struct {
	name string
	// when is atRest, or the pipe whose step the event replaces.
	when     pipe
	possible func(*world) bool
	do       func(*world)
}

func always(*world) bool { return true }

var events = []event{
	{"tick", atRest, always, (*world).tick},

	// The application of a session.
	{"acquire", atRest,
		func(w *world) bool { return w.unused() >= 0 },
		func(w *world) { w.app.acquire(w.unused()) }},
	{"unlock", atRest,
		func(w *world) bool { return w.holds(0) || w.usable() && w.app.waiting(0) },
		func(w *world) { w.app.unlock(0) }},
	{"short TTL", atRest, (*world).maySetTTL, func(w *world) { w.sdk().sdk.SetTTL(shortTTL * w.scenario.step) }},
	{"long TTL", atRest, (*world).maySetTTL, func(w *world) { w.sdk().sdk.SetTTL(longTTL * w.scenario.step) }},
	{"convert", atRest,
		func(w *world) bool { return w.sdk() != nil && w.holds(0) && w.scenario.minimum() == 0 },
		func(w *world) { w.sdk().convert() }},
	{"restart minimum time", atRest,
		func(w *world) bool {
			c, ok := w.app.(*linesClient)
			return ok && w.stream != nil && w.holds(0) && w.scenario.minimum() > 0 && c.changed == 0
		},
		func(w *world) { w.app.(*linesClient).restartMinimum() }},
	{"join", atRest,
		func(w *world) bool { return w.sdk() != nil && w.joined == nil },
		func(w *world) {
			w.joined = w.host.Accept(process(2))
			w.joined.Handle(&api.SessionRequest{Request: &api.SessionRequest_Join{Join: &api.Join{
				Session: sdkID[:], Secret: sdkSecret, ClockNanos: uint64(w.agentClock())}}})
		}},
	{"exit", atRest, (*world).usable,
		func(w *world) {
			w.breakStream()
			w.host.OpenerExited(w.app.session())
			w.app = nil
		}},

	// The owner of a plain lock.
	{"take", atRest, (*world).ownerIsIdle, (*world).ownerTakes},
	{"renew short", atRest, (*world).ownerHolds, func(w *world) { w.ownerRenews(shortTTL * w.scenario.step) }},
	{"renew long", atRest, (*world).ownerHolds, func(w *world) { w.ownerRenews(longTTL * w.scenario.step) }},
	{"release", atRest, (*world).ownerHolds, (*world).ownerReleases},
	{"give up", atRest,
		func(w *world) bool { return w.owner != nil && w.owner.call != nil },
		func(w *world) { w.owner.call.GiveUp(); w.owner.call = nil }},
	{"repeat endings", atRest, (*world).mayRepeatEndings, (*world).repeatEndings},

	// Other hosts.
	{"revoke", atRest,
		func(w *world) bool { return w.revocable() != nil },
		func(w *world) {
			c := w.revocable()
			w.fromElsewhere(&command.Command{Kind: &command.Command_Reclaim{Reclaim: c}})
			if c.Lock == names[0] {
				w.kept = keptLock{token: c.Token, revoked: true}
			}
		}},
	{"ask", atRest,
		func(w *world) bool { return w.holds(0) },
		func(w *world) {
			w.fromElsewhere(&command.Command{Kind: &command.Command_Reclaim{Reclaim: &command.Reclaim{Lock: names[0], How: command.Reclaim_HOW_ASK}}})
		}},
	{"rival releases", atRest,
		func(w *world) bool { return w.locks[0].holder(rivalID) != nil },
		func(w *world) { w.fromElsewhere(plainRelease(rival, w.locks[0].holder(rivalID).Token)) }},

	// Faults.
	{"break stream", atRest, func(w *world) bool { return w.stream != nil }, (*world).breakStream},
	{"restart agent", atRest, always, (*world).restartAgent},
	{"break link", atRest, func(w *world) bool { return w.link != nil }, (*world).breakLink},
	{"elect", atRest, always, func(w *world) { w.elect(0) }},
	{"elect, and keep an entry", atRest,
		func(w *world) bool { return w.leader.proposer.Uncommitted() > 0 },
		func(w *world) { w.elect(1) }},
	{"elect, and keep all entries", atRest,
		func(w *world) bool { return w.leader.proposer.Uncommitted() > 1 },
		func(w *world) { w.elect(w.leader.proposer.Uncommitted()) }},
	{"transfer", atRest, func(w *world) bool { return w.delayed != 0 }, (*world).transfer}, // otherwise it is an election
	{"link to the deposed leader", atRest,
		func(w *world) bool { return w.deposed != nil && (w.link == nil || w.link.to != w.deposed) },
		func(w *world) { w.linkTo(w.deposed); w.delay(relink) }},
	{"deposed leader steps down", atRest,
		func(w *world) bool { return w.deposed != nil && w.link != nil && w.link.to == w.deposed },
		func(w *world) { w.deposed.proposer.StepDown(); w.deposed = nil }},
	{"queue full", linkUp,
		func(w *world) bool { return !isBeat(w.link.up[0]) },
		func(w *world) { w.link.to.proposer.WhileFull(func() { w.link.deliver() }) }},

	// What the leader does only to tenants.
	{"rate limit", linkUp,
		func(w *world) bool {
			s := w.link.to
			idle := s.proposer.Queued()+s.proposer.Uncommitted()+s.proposer.Unanswered() == 0
			return idle && !isBeat(w.link.up[0]) && s.state().Adds(w.link.up[0].GetPropose().Command)
		},
		(*world).rateLimit},
	{"heartbeat overtakes", atRest,
		func(w *world) bool {
			return w.link != nil && slices.ContainsFunc(w.link.up, isBeat) && slices.ContainsFunc(w.link.up, isProposal)
		},
		func(w *world) {
			beats := slices.DeleteFunc(slices.Clone(w.link.up), isProposal)
			w.link.up = slices.DeleteFunc(w.link.up, isBeat)
			w.link.end.Handle(beats[len(beats)-1])
		}},
}

func isBeat(f *link.Up) bool     { return f.GetBeat() != nil }
func isProposal(f *link.Up) bool { return f.GetPropose() != nil }

func (w *world) rateLimit() {
	w.link.end.Refuse(pop(&w.link.up).GetPropose(), command.Code_CODE_RATE_LIMITED)
}

func (w *world) maySetTTL() bool { return w.sdk() != nil && !w.sdk().sdk.SettingTTL() }

// unused returns the first lock that the application neither holds nor waits for, or -1.
func (w *world) unused() int {
	for lock := range names {
		if w.usable() && !w.holds(lock) && !w.app.waiting(lock) {
			return lock
		}
	}
	return -1
}

// revocable returns the force-release of the application's last hold that is not revoked, or nil.
func (w *world) revocable() (c *command.Reclaim) {
	id := w.scenario.session
	for lock, name := range names {
		if h := w.locks[lock].holder(id); h != nil && w.revoked(lock, 0) == nil {
			c = &command.Reclaim{Lock: name, Holder: id[:], Token: h.Token, How: command.Reclaim_HOW_REVOKE}
		}
	}
	return c
}
