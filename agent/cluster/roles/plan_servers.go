package roles

import (
	"cmp"
	"slices"
)

func (v Server) inContact() bool { return v.Away == 0 && !v.Lost }
func (v Server) hasToGo() bool   { return v.Lost || v.Leaving || v.Forwarder }

// usable reports whether the server can get a new role.
func (v Server) usable() bool { return v.inContact() && !v.hasToGo() }

// fit reports whether the server can vote or lead at once.
func (v Server) fit() bool   { return v.usable() && v.Counts }
func (v Server) unfit() bool { return !v.fit() }

// catchingUp reports whether the server will count as soon as it has caught up.
func (v Server) catchingUp() bool { return v.inContact() && !v.Counts && !v.Stuck }

// restarting reports whether the server has been away or lagging so briefly that it may just be
// restarting.
func (v Server) restarting() bool {
	return v.unfit() && !v.hasToGo() && v.Away < restart && v.Behind < restart
}

// expected reports whether the server is in contact or about to be, and is likely to catch up.
func (v Server) expected() bool {
	return v.Awaited < restart && (v.Away == 0 || v.Running && v.restarting())
}

// moved reports whether the server is in contact from another address than the configured one.
func (v Server) moved() bool {
	return v.Role != None && v.inContact() && v.Address != "" && v.Address != v.Configured
}

// zone returns the server's zone. A server without a zone counts as its own failure domain.
func (v Server) zone() string { return cmp.Or(v.Zone, v.ID) }

// gone reports whether the server counts as failed: lost, or unreachable for ReplaceAfter.
func (s Situation) gone(v Server) bool {
	return v.Lost || s.ReplaceAfter > 0 && v.Away >= s.ReplaceAfter
}

func (s Situation) alive(v Server) bool { return !s.gone(v) }
func (s Situation) leads(v Server) bool { return v.ID == s.Leader }

// sorted returns a copy with its servers in an order that is the same for each leader. A server
// whose name is unknown is called by its address.
func (s Situation) sorted() Situation {
	s.Servers = slices.Clone(s.Servers)
	slices.SortFunc(s.Servers, func(a, b Server) int {
		return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.ID, b.ID))
	})
	for i := range s.Servers {
		v := &s.Servers[i]
		v.Name = cmp.Or(v.Name, v.Configured, v.ID)
	}
	return s
}

func (s Situation) with(r Role) []Server {
	return filter(s.Servers, func(v Server) bool { return v.Role == r })
}

// members returns the voters and standbys.
func (s Situation) members() []Server {
	return filter(s.Servers, func(v Server) bool { return v.Role != None })
}

// configuredAt returns the member that has this address in Raft's configuration.
func (s Situation) configuredAt(address string) (Server, bool) {
	i := slices.IndexFunc(s.Servers, func(v Server) bool { return v.Role != None && v.Configured == address })
	if i < 0 {
		return Server{}, false
	}
	return s.Servers[i], true
}

func filter(servers []Server, keep func(Server) bool) []Server {
	return slices.DeleteFunc(slices.Clone(servers), func(v Server) bool { return !keep(v) })
}

func count(servers []Server, what func(Server) bool) int {
	n := 0
	for _, v := range servers {
		if what(v) {
			n++
		}
	}
	return n
}

// without returns the servers in all that are not in others.
func without(all, others []Server) []Server {
	return filter(all, func(v Server) bool { return !has(others, v) })
}

func has(servers []Server, v Server) bool {
	return slices.ContainsFunc(servers, func(x Server) bool { return x.ID == v.ID })
}
