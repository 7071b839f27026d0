package sim

import (
	"sync/atomic"
	"time"
)

// With these methods, stories cause faults.

func powerOffAll(members []*Member) {
	for _, m := range members {
		m.Host.PowerOff()
	}
}

func restartAll(members []*Member) {
	for _, m := range members {
		m.Host.Restart()
	}
}

func crashAll(members []*Member) {
	for _, m := range members {
		m.Host.Crash()
	}
}

// splitVoters cuts each voter off from all other hosts.
func (c *Cluster) splitVoters() {
	var alone [][]*Host
	for _, m := range c.Voters {
		alone = append(alone, []*Host{m.Host})
	}
	c.W.Net.Partition(alone...)
}

// loseVoters powers off all voters except one, which is not the leader and has everything
// that was committed. It returns that one when all agents know that there is no leader.
func (c *Cluster) loseVoters() (left *Member) {
	left = c.otherThan(c.Leader())
	c.caughtUp(left)
	time.Sleep(2 * time.Second) // the last entry is known to be committed everywhere
	powerOffAll(c.votersBut(left))
	c.leaderless()
	return left
}

// hideFrom lets gossip hide the others from a member.
func (c *Cluster) hideFrom(m *Member, others ...*Member) {
	for _, other := range others {
		c.Pool.Hide(m.Host, other.Host, true)
	}
}

// breakLinks breaks the links of some agents, as a restart would.
func (c *Cluster) breakLinks(of ...*Member) {
	c.W.Net.Firewall("break links", Wall{Reject: true}, outOf(of...))()
}

// cutAll loses the messages of one kind to a member, or to all if it is nil.
func (c *Cluster) cutAll(kind string, to *Member) (heal func()) {
	var healed atomic.Bool
	c.W.OnFrame(func(f *Frame) Action {
		if f.Kind == kind && (to == nil || f.To == to.Host.Name) && !healed.Load() {
			return Cut
		}
		return Deliver
	})
	return func() { healed.Store(true) }
}

// slowConfirms loses the questions with which the leader confirms that it leads, until heal
// is called.
func (c *Cluster) slowConfirms() (heal func()) {
	leader := c.Leader().Host.Name
	c.W.OnFrame(func(f *Frame) Action {
		if f.Kind == "ask/term" && f.From == leader {
			return Cut
		}
		return Deliver
	})
	return func() { c.W.OnFrame(nil) }
}

// at calls do each time that a frame of this kind is sent.
func (c *Cluster) at(kind string, do func()) {
	c.W.OnFrame(func(f *Frame) Action {
		if f.Kind == kind {
			do()
		}
		return Deliver
	})
}

// A frameFault hits the first frame of a kind. If after is set, a frame of that kind must pass first.
type frameFault struct {
	after, kind string
	action      Action
}

// strike waits for the fault's frame, and returns a function that says whether it has come.
func (c *Cluster) strike(fault frameFault) (struck func() bool) {
	waits, hit := fault.after, false
	c.W.OnFrame(func(f *Frame) Action {
		if f.Kind == waits {
			waits = ""
			return Deliver
		}
		if waits != "" || hit || f.Kind != fault.kind {
			return Deliver
		}
		hit = true
		return fault.action
	})
	return func() bool { return hit }
}
