package session

import (
	"time"
)

// admits applies the user's rate limit to an open or acquire, and returns the retry delay if it
// refuses. No other request on a stream is rate limited.
func (h *Host) admits(identity string, from *stream) (later time.Duration, ok bool) {
	if h.cfg.Admit == nil {
		return 0, true
	}
	return h.cfg.Admit(identity, from.peer.Command(), from.pid)
}

// IdentityInLog returns the name of an identity in the Raft log, such as "uid:1000@host-a". It
// contains the agent's name, because uid 1000 on another host is another user, with separate
// limits.
func (h *Host) IdentityInLog(identity string) string { return identity + "@" + h.cfg.Agent }

// uncount decrements the number of sessions of an identity.
func (h *Host) uncount(identity string) {
	if h.identities[identity]--; h.identities[identity] <= 0 {
		delete(h.identities, identity)
	}
}
