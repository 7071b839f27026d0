package agent

import (
	"context"
	"errors"

	"github.com/raftlock/raftlock/agent/cluster/guard"
	"github.com/raftlock/raftlock/agent/cluster/tenants"
	"github.com/raftlock/raftlock/agent/link/linkpb"
	"github.com/raftlock/raftlock/agent/local/audit"
	"github.com/raftlock/raftlock/agent/local/plain"
)

// ownMembers answers a Members question.
func (a *Agent) ownMembers(q *linkpb.Members) *linkpb.MembersAnswer {
	if q.GetBrief() {
		return a.raft.BriefMembers()
	}
	out := a.raft.Members()
	if a.cfg.Tenants == nil {
		return out
	}
	out.TenantsAddress, out.Tenants = a.cfg.Tenants.Address, a.tenantUses()
	if leading := a.raft.Leader(); leading != nil {
		out.TenantLinks = leading.Guard().Links(q.GetTenant())
		out.TenantProblems = leading.Guard().Problems()
		if certificate := a.cfg.Tenants.Certificate; certificate != nil {
			if problem := leading.Guard().WithoutPin(certificate.Pin()); problem != nil {
				out.TenantProblems = append(out.TenantProblems, problem)
			}
		}
	}
	return out
}

// tenantUses returns what each tenant uses, or nil if this agent does not lead.
func (a *Agent) tenantUses() (uses []*linkpb.TenantUse) {
	if leading := a.raft.Leader(); leading != nil && a.cfg.Tenants != nil {
		for _, t := range a.cfg.Tenants.Registry.Tenants() {
			uses = append(uses, leading.Guard().Use(t))
		}
	}
	return uses
}

// TenantLinks asks the leader for its tenants, and for the links of one of them.
func (a *Agent) TenantLinks(ctx context.Context, tenant string) (*linkpb.MembersAnswer, error) {
	at := a.router.Leader().Path()
	if at == "" {
		return nil, errors.Join(plain.ErrNotSent, plain.Unreached(a.Reach()))
	}
	r, err := a.cfg.Network.Ask(ctx, at, &linkpb.Question{From: a.cfg.Name, Question: &linkpb.Question_Members{Members: &linkpb.Members{Tenant: tenant}}})
	if err != nil || r.GetMembers().GetVersion() == 0 { // only a leader tells the version
		return nil, errors.Join(plain.ErrNotSent, plain.ErrNoLeader, err)
	}
	return r.GetMembers(), nil
}

// entries returns the function that lists the tenants, or nil if p is nil.
func (p *TenantPort) entries() func() []*tenants.Tenant {
	if p == nil {
		return nil
	}
	return p.Registry.Tenants
}

// tenantPortReport describes the tenants' port for the leader, or returns nil if there is none.
func (a *Agent) tenantPortReport() *linkpb.TenantPort {
	p := a.cfg.Tenants
	if p == nil {
		return nil
	}
	port := p.Registry.Report(p.Certificate)
	if trouble := p.AuditLog.Trouble(); trouble != nil {
		port.Problems = append(port.Problems, tenants.NewProblem(trouble))
	}
	if problem := a.logins.Problem(); problem != nil {
		port.Problems = append(port.Problems, problem)
	}
	return port
}

// tenantAudit returns the function that records what tenants do, or nil if there is no audit log.
func (a *Agent) tenantAudit() func(guard.Event) {
	if a.cfg.Audit == nil {
		return nil
	}
	return func(e guard.Event) {
		a.cfg.Audit(audit.Event{
			What: audit.OfTenant + e.What, Tenant: e.Tenant, Sidecar: e.Agent, Address: e.Address, Caller: audit.Caller{User: e.User},
			Lock: e.Lock, Token: e.Token, Reason: e.Reason, Detail: e.Detail,
		})
	}
}
