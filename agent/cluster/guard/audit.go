package guard

import (
	"strings"

	"github.com/raftlock/raftlock/agent/link"
	"github.com/raftlock/raftlock/fsm"
	"github.com/raftlock/raftlock/fsm/command"
	"github.com/raftlock/raftlock/internal/names"
)

// Event is something that a tenant did. A tenant can falsify its sidecar's audit log, but not these.
type Event struct {
	// What is "connect", "refuse", "grant", "release" or "force".
	What          string
	Tenant, Agent string
	Lock          string
	Token         uint64
	Detail        string
	// Address is where the sidecar's connection comes from. Grants and releases have none.
	Address string
	// For "force", User is who asked, and Reason is "REVOKE" or "NOW".
	User, Reason string
}

// auditChanges reports the grants and releases of tenants in one log entry.
func (g *Guard) auditChanges(_ uint64, changes []fsm.Change) {
	for _, c := range changes {
		e := Event{Tenant: fsm.TenantOf(c.Identity), Lock: c.Lock, Token: c.Token}
		switch {
		case e.Tenant == "":
			continue
		case c.Kind == fsm.ChangeTaken, c.Kind == fsm.ChangeConverted:
			e.What = "grant"
		case c.Kind == fsm.ChangeFreed, c.Kind == fsm.ChangeKept:
			e.What, e.Detail = "release", whyEnded(c)
		default:
			continue
		}
		e.Agent = names.SplitIdentity(c.Identity).Agent
		g.cfg.Audit(e)
	}
}

// whyEnded returns a word such as "released" or "expired".
func whyEnded(c fsm.Change) string {
	if c.Gone != command.Gone_GONE_UNSPECIFIED {
		return strings.ToLower(strings.TrimPrefix(c.Gone.String(), "GONE_"))
	}
	return strings.ToLower(strings.TrimPrefix(c.Reason.String(), "END_REASON_"))
}

// audit reports something that this sidecar did.
func (s *Sidecar) audit(e Event) {
	e.Tenant, e.Agent, e.Address = s.tenant.Name, s.agent, link.RemoteAddress(s.conn)
	s.guard.cfg.Audit(e)
}

// auditForce reports c if it is a force-release.
func (s *Sidecar) auditForce(c *command.Command) {
	how := func(now bool) string {
		if now {
			return "NOW"
		}
		return "REVOKE"
	}
	if r := c.GetRevoke(); r != nil {
		s.audit(Event{What: "force", Lock: r.Lock, Token: r.Token, User: r.By, Reason: how(r.Now)})
	}
	if r := c.GetReclaim(); r != nil && r.How != command.Reclaim_HOW_ASK {
		s.audit(Event{What: "force", Lock: r.Lock, Token: r.Token, User: r.By, Reason: how(r.How == command.Reclaim_HOW_NOW), Detail: r.Reason})
	}
}

// refuse counts and reports the refusal of a tenant's request, if r is one. It returns r.
func (s *Sidecar) refuse(r *command.Result, lock string) *command.Result {
	switch r.GetCode() {
	case command.Code_CODE_DENIED:
		s.refused(causeDenied, lock, r.Detail)
	case command.Code_CODE_LIMIT:
		s.refused(causeMemory, lock, r.Detail)
	case command.Code_CODE_RATE_LIMITED:
		s.refused(causeRate, lock, r.Detail)
	}
	return r
}

// refused counts every refusal, but audits only a few each second, so that a flood cannot fill the disk.
func (s *Sidecar) refused(cause, lock, detail string) {
	s.mu.Lock()
	s.refusals[cause]++
	s.mu.Unlock()
	if s.audits.AllowN(s.now(), 1) {
		s.audit(Event{What: "refuse", Lock: lock[:min(len(lock), command.NameBytesMax)], Detail: detail})
	}
}
