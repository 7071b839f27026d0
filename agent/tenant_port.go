package agent

import (
	"context"

	"github.com/raftlock/raftlock/agent/cluster/login"
	"github.com/raftlock/raftlock/agent/cluster/tenants"
	"github.com/raftlock/raftlock/agent/local/audit"
	"github.com/raftlock/raftlock/link"
	"github.com/raftlock/raftlock/link/linkpb"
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
	})
}
