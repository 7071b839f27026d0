package tenant

import (
	"context"
	"errors"
	"fmt"

	"github.com/raftlock/raftlock/agent/link"
	"github.com/raftlock/raftlock/agent/link/linkpb"
	"github.com/raftlock/raftlock/agent/local/route"
	"github.com/raftlock/raftlock/agent/local/service"
	"github.com/raftlock/raftlock/internal/telemetry/key"
)

// clusterFile has the id of the cluster that this sidecar uses. It changes only for a cluster that was
// recovered from that one, so the sidecar never returns to a cluster that was given up.
const clusterFile = "tenant-cluster"

// identity is what the leader has last told this sidecar. It is never modified.
type identity struct {
	*linkpb.TenantWelcome
	// prefix is chosen once. If it changed, one name would mean two locks.
	prefix service.Prefix
}

// login asks one server for a link.
func (s *Sidecar) login(ctx context.Context, address string, number uint64) (link.UpConn, *linkpb.Welcome, error) {
	token, err := s.readToken()
	if err != nil {
		return nil, nil, route.LoginError{Err: err}
	}
	login := &linkpb.Login{Token: token, Pins: s.cfg.Pins, Secret: s.secret[:], Hello: &linkpb.Hello{
		VersionMin: link.VersionMin, VersionMax: link.VersionMax, ClusterId: s.ClusterID(),
		Agent: s.cfg.Name, Incarnation: s.Incarnation(), Link: number,
	}}
	if me := s.identity.Load(); s.cfg.Prefix != nil {
		login.Naming = &linkpb.Login_OwnPrefix{OwnPrefix: true}
	} else if me.Tenant != "" {
		login.Naming = &linkpb.Login_DefaultPrefix{DefaultPrefix: string(me.prefix)}
	}
	return s.cfg.Dial(ctx, address, login)
}

// accept adopts what the leader says about this sidecar, before the link is used.
func (s *Sidecar) accept(w *linkpb.Welcome) error {
	before, now := s.identity.Load(), &identity{TenantWelcome: w.Tenant}
	first := before.Tenant == ""
	switch {
	case now.GetTenant() == "" || len(now.Prefixes) == 0:
		return route.LoginError{Err: errors.New("the leader names no tenant")}
	case !first && now.Agent != before.Agent:
		return route.LoginError{Err: fmt.Errorf("it runs as %q, but its token now stands for %q; restart it with its programs", before.Agent, now.Agent)}
	case !first:
		now.prefix = before.prefix
	case s.cfg.Prefix != nil:
		now.prefix = service.Prefix(*s.cfg.Prefix)
	default:
		now.prefix = service.Prefix(now.Prefixes[0])
	}
	if now.ClusterId != before.ClusterId {
		if err := s.cfg.Store.Save(clusterFile, []byte(now.ClusterId)); err != nil {
			return route.LoginError{Err: fmt.Errorf("store the cluster's id: %w", err)}
		}
		s.cfg.Log.Info("joined cluster", key.Cluster, now.ClusterId)
	}
	s.identity.Store(now)
	if first {
		s.cfg.Log.Info("logged in", "name", now.Agent, "prefix", string(now.prefix))
		s.Sessions().SetAgent(now.Agent)
		close(s.known)
	}
	return nil
}

// Known implements service.Tenant.
func (s *Sidecar) Known() <-chan struct{} { return s.known }

// Prefix implements service.Tenant.
func (s *Sidecar) Prefix() service.Prefix { return s.identity.Load().prefix }

// Name returns the sidecar's name in the cluster, "tenant/pod", or Config.Name until that is known.
func (s *Sidecar) Name() string { return s.identity.Load().Agent }

// ClusterID is empty until a leader has accepted this sidecar.
func (s *Sidecar) ClusterID() string { return s.identity.Load().ClusterId }
