package sim

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/raftlock/raftlock/fsm"
	"github.com/raftlock/raftlock/fsm/command"
	"github.com/raftlock/raftlock/tests/helpers/lockmodel"
)

// ackedCheck checks that nothing acknowledged is lost. When somebody is told that a session
// was opened, a lock granted or a hold released, the log must have that already. From then
// on, no later state of any replica may lack it.
type ackedCheck struct {
	// What the log says. opened has the sessions that exist, with the index at which each
	// was opened. holds has the holds that exist, by token, with the index of their
	// grant. over has the holds that have ended, by token, with the index of their end.
	opened map[fsm.ID]uint64
	// ended has the sessions that have ended. A process may be told late that it has
	// opened one.
	ended       map[fsm.ID]bool
	holds, over map[uint64]uint64
	last        uint64 // the newest token
	// sharers says how many hold a lock with a token, if they share it. kept has the tokens of
	// locks that stay taken without a holder.
	sharers  map[uint64]int
	kept     map[uint64]bool
	sessions map[believer]fsm.ID
	// members are the processes that have joined a session.
	members map[member]bool
}

type member struct {
	session fsm.ID
	pid     int32
}

func newAckedCheck() *ackedCheck {
	return &ackedCheck{
		opened: map[fsm.ID]uint64{}, ended: map[fsm.ID]bool{}, holds: map[uint64]uint64{}, over: map[uint64]uint64{},
		sessions: map[believer]fsm.ID{}, members: map[member]bool{}, sharers: map[uint64]int{}, kept: map[uint64]bool{},
	}
}

func (c *ackedCheck) name() string { return "acked" }

func (c *ackedCheck) see(_ time.Duration, o any) string {
	switch o := o.(type) {
	case *committed:
		c.follow(o)
	case joined:
		if id := c.sessions[o.of]; c.opened[id] != 0 && !c.members[member{id, o.pid}] {
			return fmt.Sprintf("process %d was told that it joined session %x of %s, which lists it on no replica", o.pid, id[:4], o.of)
		}
	case opened:
		c.sessions[o.by] = o.session
		if c.opened[o.session] == 0 && !c.ended[o.session] && o.by.Believes() {
			return fmt.Sprintf("%s was told that it has session %x, which no replica knows", o.by, o.session[:4])
		}
	case converted:
		return c.heard(o)
	case told:
		return c.heard(o)
	case released:
		if c.holds[o.token] != 0 && c.sharers[o.token] == 0 && !c.kept[o.token] {
			return fmt.Sprintf("the release of token %d was acknowledged, and it is held", o.token)
		}
	case census:
		return c.compare(o)
	}
	return ""
}

func (c *ackedCheck) follow(o *committed) {
	for i, x := range o.entry.GetCommands() {
		if j := x.GetJoin(); j != nil && !o.outcome.Void && o.outcome.Results[i].Code == command.Code_CODE_OK {
			c.members[member{fsm.ID(x.Session), j.Process.Pid}] = true
		}
	}
	o.events(func(e fsm.Event) {
		switch e.Kind {
		case fsm.EventOpened:
			c.opened[e.Session] = o.index
		case fsm.EventEnded:
			delete(c.opened, e.Session)
			c.ended[e.Session] = true
		}
	})
	for _, x := range o.changes {
		c.last = max(c.last, x.Token)
		switch {
		case x.Became == lockmodel.Held:
			if x.Mode == command.Mode_MODE_SHARED {
				c.sharers[x.Token]++
			}
			if !x.Joins {
				c.holds[x.Token] = o.index
			}
		case x.Became == lockmodel.Kept:
			c.kept[x.Token] = true
		case x.Became == lockmodel.Over && c.sharers[x.Token] > 1:
			c.sharers[x.Token]--
		case x.Became == lockmodel.Over:
			delete(c.sharers, x.Token)
			delete(c.holds, x.Token)
			c.over[x.Token] = o.index
		}
	}
}

func (c *ackedCheck) heard(x claim) string {
	if holder, lock, token := x.grant(); token > c.last {
		return fmt.Sprintf("%s was told of token %d of %s; no replica has granted above %d", holder, token, lock, c.last)
	}
	return ""
}

// compare compares a replica's state at an index with the log up to that index. The state
// must have every session and hold that exists, and no hold that had ended by then.
func (c *ackedCheck) compare(o census) string {
	has := make(map[uint64]bool, len(o.holds))
	for _, x := range o.holds {
		token := x.Holder.GetToken()
		has[token] = true
		if at := c.over[token]; at != 0 && at <= o.index {
			return fmt.Sprintf("%s has %s held with token %d at index %d, which was over at index %d", o.host, x.Lock, token, o.index, at)
		}
	}
	for _, token := range slices.Sorted(maps.Keys(c.holds)) {
		if at := c.holds[token]; at <= o.index && !has[token] && o.more == "" {
			return fmt.Sprintf("%s lacks at index %d the hold with token %d, granted at index %d", o.host, o.index, token, at)
		}
	}
	lives := make(map[fsm.ID]bool, len(o.sessions))
	for _, s := range o.sessions {
		lives[s.ID] = true
	}
	for id, at := range c.opened {
		if at <= o.index && !lives[id] {
			return fmt.Sprintf("%s lacks at index %d a session opened at index %d", o.host, o.index, at)
		}
	}
	return ""
}
