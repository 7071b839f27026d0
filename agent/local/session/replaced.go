package session

// replacedWhy is the reason that holders get when their cluster was replaced.
const replacedWhy = "a recovery has replaced this cluster"

// SetReplaced says whether another cluster has replaced this agent's, and may grant the same locks.
//
// If so, all holders are told to stop, as at a revocation, and no further grant is reported. Nothing is freed, and no
// deadline is shortened: the recovery may be a mistake, and this cluster must then still keep others out until the
// holder has stopped. A holder that was told stays told.
func (h *Host) SetReplaced(replaced bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.replaced = replaced
	if !replaced {
		return // the next renewal reports the grants that were held back
	}
	now := h.readClock()
	for _, s := range h.sessions {
		for _, e := range s.entries {
			if e.inUse() && !e.revoked {
				e.by, e.why = h.cfg.Agent, replacedWhy
				s.revoke(e, now)
			}
		}
	}
}

// NotePlainRenewal records that an application wants to renew a plain lock whose token it knows.
func (h *Host) NotePlainRenewal() { h.plainRenewal.Store(true) }

// RenewsPlain reports whether NotePlainRenewal was called since this agent's start.
func (h *Host) RenewsPlain() bool { return h.plainRenewal.Load() }
