package agent

import (
	"context"

	"github.com/raftlock/raftlock/agent/cluster/login"
	"github.com/raftlock/raftlock/agent/cluster/tenants"
	"github.com/raftlock/raftlock/agent/link"
	"github.com/raftlock/raftlock/agent/link/linkpb"
	"github.com/raftlock/raftlock/agent/local/audit"
)

// TenantPort is what an agent needs to serve tenants' sidecars.
type TenantPort struct {
	Registry *tenants.Registry
	// Address is where sidecars reach this agent.
	Address string
	// FormerClusters is as in login.Config.
	FormerClusters []string
	// Certificate may be nil.
	Certificate tenants.Certificate
	// AuditLog is asked whether it loses events. It may be nil.
	AuditLog *audit.Log
}

var _ link.TenantHandler = (*Agent)(nil)

// ServeTenant hands a connection of the tenants' port to the login server. It needs Config.Tenants.
func (a *Agent) ServeTenant(ctx context.Context, l *linkpb.Login, welcome func(*linkpb.Welcome) error, conn link.TenantConn) {
	a.logins.ServeTenant(ctx, l, welcome, conn)
}

// newLoginServer returns nil if this agent serves no tenants.
func (a *Agent) newLoginServer() *login.Server {
	if a.cfg.Tenants == nil {
		return nil
	}
	return login.NewServer(login.Config{
		Name: a.cfg.Name, ServerID: a.ServerID(), ClusterID: a.ClusterID, Registry: a.cfg.Tenants.Registry, FormerClusters: a.cfg.Tenants.FormerClusters,
		Raft: a.raft, Linked: a.router.Leader, Reach: a.Reach, AskMembers: a.askMembers, Audit: a.tenantAudit(),
		Disowns: func(id string) bool { return a.recovery.Disowns(id) },
		Awaits:  func() string { return a.recovery.AwaitsLeases().GetText() },
	})
}

// firstPrefixesDigest is for this agent's hello. p may be nil.
func (p *TenantPort) firstPrefixesDigest() string {
	if p == nil {
		return ""
	}
	return p.Registry.FirstPrefixesDigest()
}

// firstPrefixesFor is for the leader's answer to a hello. p may be nil.
func (p *TenantPort) firstPrefixesFor(h *linkpb.Hello) []byte {
	if p == nil {
		return nil
	}
	return p.Registry.FirstPrefixesFor(h.Server.GetFirstPrefixesDigest())
}

// learnFirstPrefixes adopts the tenants' first prefixes from another leader. That happens before the link's
// first heartbeat.
func (a *Agent) learnFirstPrefixes(w *linkpb.Welcome) {
	if a.cfg.Tenants != nil && len(w.FirstPrefixes) > 0 && w.ServerId != a.ServerID() {
		a.cfg.Tenants.Registry.LearnFirstPrefixes(w.FirstPrefixes)
	}
}
