package session

import "slices"

// RunsUnder reports whether the process that opened the session child is a descendant of a process of one of
// the other sessions. It knows only the sessions of this Host. It can block, as Descendant.Ancestors does.
func (h *Host) RunsUnder(child ID, others []ID) bool {
	peer, above := h.relatives(child, others)
	return len(above) > 0 && slices.ContainsFunc(peer.Ancestors(), func(a Ancestor) bool { return above[a] })
}

// relatives returns what RunsUnder compares. above is empty if there is nothing to compare.
func (h *Host) relatives(child ID, others []ID) (peer Descendant, above map[Ancestor]bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if s := h.sessions[child]; s != nil {
		peer, _ = s.opener.peer.(Descendant)
	}
	above = map[Ancestor]bool{}
	for _, id := range others {
		if s := h.sessions[id]; s != nil && id != child && peer != nil {
			for _, p := range s.processes() {
				c := p.peer.Process()
				above[Ancestor{c.GetPid(), c.GetStartTicks()}] = true
			}
		}
	}
	return peer, above
}
