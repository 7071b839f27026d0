package sim

import (
	"slices"
	"strings"
)

// A wall is a firewall. Unlike a cut, it knows who made a connection: the host that is dialled can
// still dial the other one.
type wall struct {
	stops func(dialler, dialled *Host) bool
	Wall
}

// Wall says how a firewall blocks connections.
type Wall struct {
	// Reject refuses connections, and breaks links. Otherwise both hang.
	Reject bool
	// OnlyNew blocks only attempts to connect and new links. Raft's messages and questions pass, as if
	// their connections existed already.
	OnlyNew bool
	// Also makes OnlyNew block the messages whose kind begins with it, as if they had no connection.
	Also string
	// OnlyLinks blocks nothing but links, old and new. The host still accepts connections.
	OnlyLinks bool
}

// Firewall blocks the connections for which stops returns true. stops must be quick, and must always
// return the same for the same hosts.
func (n *Net) Firewall(name string, how Wall, stops func(dialler, dialled *Host) bool) (undo func()) {
	f := &wall{stops, how}
	n.change("firewall: "+name, func() {
		n.walls = append(n.walls, f)
		for _, s := range slices.Clone(n.w.streams) {
			if how.Reject && n.walled(s) {
				s.breakBoth(ErrBroken)
			}
		}
	})
	return func() {
		n.change("undo: "+name, func() { n.walls = slices.DeleteFunc(n.walls, func(x *wall) bool { return x == f }) })
	}
}

// walled reports whether a firewall blocks a stream that exists. The caller holds mu.
func (n *Net) walled(s *stream) bool {
	from, to := s.ends[0].party.host, s.ends[1].party.host
	return from != to && slices.ContainsFunc(n.walls, func(f *wall) bool { return !f.OnlyNew && f.stops(from, to) })
}

// wallFor returns the firewall that blocks an exchange, or nil.
func (n *Net) wallFor(x *exchange, to *Host) *wall {
	n.w.mu.Lock()
	defer n.w.mu.Unlock()
	for _, f := range n.walls {
		if from := x.from.host; to != nil && from != to && f.stops(from, to) && f.blocks(x) {
			return f
		}
	}
	return nil
}

func (w Wall) blocks(x *exchange) bool {
	switch {
	case x.kind == "link-up/hello":
		return true
	case w.OnlyLinks:
		return false
	}
	return !w.OnlyNew || x.kind == "connect" || w.Also != "" && strings.HasPrefix(x.kind, w.Also)
}

// brokenPaths are the ways in which one host can fail to reach another.
var brokenPaths = []struct {
	name string
	do   func(n *Net, from, to *Host) (undo func())
}{
	{"requests are lost", func(n *Net, from, to *Host) func() { return n.Cut(from, to) }},
	{"answers are lost", func(n *Net, from, to *Host) func() { return n.Cut(to, from) }},
	{"connections are dropped", func(n *Net, from, to *Host) func() { return n.wallBetween(from, to, Wall{}) }},
	{"connections are rejected", func(n *Net, from, to *Host) func() { return n.wallBetween(from, to, Wall{Reject: true}) }},
}

func (n *Net) wallBetween(from, to *Host, how Wall) (undo func()) {
	return n.Firewall(from.Name+" to "+to.Name, how, func(dialler, dialled *Host) bool { return dialler == from && dialled == to })
}
