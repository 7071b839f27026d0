package roles

import (
	"fmt"
	"slices"
	"time"

	"pgregory.net/rapid"
)

// world is a small model of a cluster: hosts, Raft's configuration, and one leader at a time,
// which makes the steps that Next wants. world.step checks each of them.
type world struct {
	t       *rapid.T
	now     time.Duration
	hosts   []*host
	members []member
	voters  int // how many there are to be
	ids     int // how many server ids were given out
	log     []string

	// What belongs to one leadership.
	leader     string
	since      time.Duration
	handedOver bool                     // it tried to, in vain
	behind     map[string]time.Duration // for how long servers have not caught up
	removed    map[string]time.Duration // when servers were removed
}

// host is a host with an agent, and with a Raft server if that is a member.
type host struct {
	id                  string // of its Raft server; an emptied disk gets a new one
	name, address, zone string
	up, leaving         bool
	started             time.Duration
	delay               time.Duration // how long its agent needs to find a new leader
	heard               time.Duration // when a leader last heard of it
	complete            time.Duration // when its server has everything
	slow                bool          // as a standby it never catches up
}

// member is a row of Raft's configuration.
type member struct {
	id, address string
	voter       bool
}

func newWorld(t *rapid.T) *world {
	w := &world{t: t, voters: 1 + 2*rapid.IntRange(0, 3).Draw(t, "voters")}
	zones := rapid.IntRange(0, 4).Draw(t, "zones")
	for i := range rapid.IntRange(1, 12).Draw(t, "hosts") {
		h := &host{id: w.newID(), name: fmt.Sprintf("n%02d", i), address: fmt.Sprintf("10.0.0.%d", i), up: true, delay: w.seconds(8)}
		if zones > 0 {
			h.zone = string(rune('a' + w.draw(zones)))
		}
		w.hosts = append(w.hosts, h)
	}
	first := rapid.SampledFrom([]int{1, 3, 5}).Draw(t, "first voters")
	for _, h := range w.hosts[:min(first, len(w.hosts))] {
		w.members = append(w.members, member{h.id, h.address, true})
	}
	w.elect(false)
	return w
}

func (w *world) draw(n int) int              { return rapid.IntRange(0, n-1).Draw(w.t, "") }
func (w *world) seconds(n int) time.Duration { return time.Duration(w.draw(n)) * time.Second }

func (w *world) newID() string {
	w.ids++
	return fmt.Sprintf("id%d", w.ids)
}

// hostOf returns the host of a server, or nil if its disk was emptied.
func (w *world) hostOf(id string) *host {
	if i := slices.IndexFunc(w.hosts, func(h *host) bool { return h.id == id }); i >= 0 {
		return w.hosts[i]
	}
	return nil
}

func (w *world) memberOf(h *host) (member, bool) {
	if i := slices.IndexFunc(w.members, func(m member) bool { return m.id == h.id }); i >= 0 {
		return w.members[i], true
	}
	return member{}, false
}

// votersWith returns the hosts of the voters for which there is true, and how many more of
// these may fail before there is no majority.
func (w *world) votersWith(there func(*host) bool) (hosts []*host, spare int) {
	all := 0
	for _, m := range w.members {
		if !m.voter {
			continue
		}
		all++
		if h := w.hostOf(m.id); h != nil && there(h) {
			hosts = append(hosts, h)
		}
	}
	return hosts, len(hosts) - (all/2 + 1)
}

func (w *world) up(h *host) bool { return h.up }

// linked reports whether the host's agent has found the present leader.
func (w *world) linked(h *host) bool {
	return h.up && (h.id == w.leader || w.now >= max(w.since, h.started)+h.delay)
}

func (w *world) caughtUp(h *host) bool {
	m, _ := w.memberOf(h)
	return w.now >= h.complete && (m.voter || !h.slow)
}

// situation is what the leader knows.
func (w *world) situation() Situation {
	s := Situation{Leader: w.leader, HandedOver: w.handedOver, Voters: w.voters, ReplaceAfter: 10 * time.Minute}
	taken := map[string]bool{} // addresses of agents that are no members
	for _, h := range w.hosts {
		if _, ok := w.memberOf(h); !ok && w.linked(h) {
			taken[h.address] = true
			s.Servers = append(s.Servers, Server{ID: h.id, Name: h.name, Address: h.address, Zone: h.zone, Leaving: h.leaving, Behind: w.behind[h.id]})
		}
	}
	for _, m := range w.members {
		v := Server{ID: m.id, Configured: m.address, Role: Standby}
		if m.voter {
			v.Role = Voter
		}
		switch h := w.hostOf(m.id); {
		case h != nil && w.linked(h):
			v.Name, v.Address, v.Zone, v.Leaving = h.name, h.address, h.zone, h.leaving
			v.Counts, v.Behind = w.caughtUp(h), w.behind[h.id]
		case h != nil:
			v.Running = h.up
			v.Away, v.Lost = max(1, min(w.now-w.since, w.now-h.heard)), taken[m.address]
		default:
			v.Away, v.Lost = max(1, w.now-w.since), taken[m.address]
		}
		s.Servers = append(s.Servers, v)
	}
	return s
}

// pass lets time pass.
func (w *world) pass(d time.Duration) {
	w.now += d
	for _, h := range w.hosts {
		_, isMember := w.memberOf(h)
		if w.leader != "" && w.linked(h) {
			h.heard = w.now
		}
		switch {
		case isMember && w.linked(h) && !w.caughtUp(h):
			w.behind[h.id] += d
		case isMember && w.linked(h), !isMember && w.now > w.removed[h.id]+time.Hour:
			delete(w.behind, h.id)
		}
	}
	w.elect(false)
}

// elect finds a leader, if there is none or there has to be another one.
func (w *world) elect(another bool) {
	able, spare := w.votersWith(w.up)
	if spare < 0 {
		w.leader = ""
		return
	}
	leads := func(h *host) bool { return h.id == w.leader }
	if slices.ContainsFunc(able, leads) && !another {
		return
	}
	if able = slices.DeleteFunc(able, leads); len(able) > 0 {
		w.lead(able[w.draw(len(able))])
	}
}

func (w *world) lead(h *host) {
	w.leader, w.since, w.handedOver, h.complete = h.id, w.now, false, w.now
	w.behind, w.removed = map[string]time.Duration{}, map[string]time.Duration{}
	w.logf("%s leads", h.name)
}

// step lets the leader make one step. It returns false if there is none to make.
func (w *world) step() bool {
	if w.leader == "" {
		return false
	}
	step, ok := Next(w.situation())
	if !ok {
		return false
	}
	id := step.Server.ID
	w.logf("%v %s (%s): %s", step.Kind, step.Server.Name, id, step.Why)
	i := slices.IndexFunc(w.members, func(m member) bool { return m.id == id })
	if (i < 0) != (step.Kind == Add) {
		w.failf("the step is impossible")
	}
	if step.Kind == HandOver {
		able := filter(w.situation().with(Voter), Server.fit)
		w.handOver(w.hostOf(able[w.draw(len(able))].ID))
		return true
	}
	all, _ := w.votersWith(func(*host) bool { return true })
	asked := len(all) > w.voters && len(all)%2 == 1 // there are to be fewer voters
	_, before := w.votersWith(w.linked)
	switch step.Kind {
	case Add:
		w.members = append(w.members, member{id: id, address: step.Server.Address})
		w.hostOf(id).complete = w.now + w.seconds(90)
	case Promote:
		if !w.caughtUp(w.hostOf(id)) {
			w.failf("it has not caught up")
		}
		w.members[i].voter = true
	case Remove:
		if id == w.leader && !w.handedOver {
			w.failf("the leader removes itself before it has tried to hand over")
		}
		w.members, w.removed[id] = slices.Delete(w.members, i, i+1), w.now
	case Move:
		w.members[i].address = step.Server.Address
	}
	_, after := w.votersWith(w.linked)
	_, really := w.votersWith(w.up)
	if really < 0 || after < before && !asked {
		w.failf("%d more voters could fail before this step, and %d after it", before, after)
	}
	for i, m := range w.members {
		if slices.ContainsFunc(w.members[:i], func(o member) bool { return o.address == m.address }) {
			w.failf("Raft refuses two members at %s", m.address)
		}
	}
	w.pass(time.Second)
	return true
}

func (w *world) handOver(to *host) {
	if w.handedOver {
		w.failf("the leader hands over for the second time")
	}
	if w.handedOver = w.draw(4) == 0; !w.handedOver {
		w.lead(to)
	}
}

func (w *world) logf(format string, args ...any) {
	w.log = append(w.log, fmt.Sprintf("%v: ", w.now)+fmt.Sprintf(format, args...))
}

func (w *world) failf(format string, args ...any) {
	for _, line := range w.log {
		w.t.Log(line)
	}
	for _, v := range w.situation().Servers {
		w.t.Logf("%+v", v)
	}
	w.t.Fatalf(format, args...)
}
