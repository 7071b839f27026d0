package daemon

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/raftlock/raftlock/agent"
	"github.com/raftlock/raftlock/agent/cluster/tenants"
	"github.com/raftlock/raftlock/agent/daemon/options"
	"github.com/raftlock/raftlock/agent/link"
	"github.com/raftlock/raftlock/agent/trust"
	"github.com/raftlock/raftlock/internal/handshakelimit"
	"github.com/raftlock/raftlock/internal/mtu"
	"github.com/raftlock/raftlock/internal/telemetry/key"
	"github.com/raftlock/raftlock/uds"
)

// podCredentials is where Kubernetes mounts a pod's own token.
const podCredentials = "/var/run/secrets/kubernetes.io/serviceaccount"

// tenantPort is the open port for tenants' sidecars.
type tenantPort struct {
	agent.TenantPort
	listener net.Listener
	secure   func(net.Conn) net.Conn
	updaters []func(context.Context) error // each runs until its context ends
}

// forAgent returns the agent's part. p may be nil.
func (p *tenantPort) forAgent() *agent.TenantPort {
	if p == nil {
		return nil
	}
	return &p.TenantPort
}

func (d *Daemon) openTenantPort() error {
	t := d.opt.TenantPort
	if t.File == "" {
		return nil
	}
	certificate, err := trust.OpenServerCertificate(t.Cert, t.Key, d.log)
	if err != nil {
		return err
	}
	p := &tenantPort{TenantPort: agent.TenantPort{Certificate: certificate, FormerClusters: t.FormerClusters, AuditLog: d.opt.Audit}}
	cfg := tenants.Config{Path: t.File, Store: d.data, Memory: usableMemory(), Wall: time.Now, Log: d.log}
	if t.Audience != "" {
		server := tenants.APIServer{Address: net.JoinHostPort(os.Getenv("KUBERNETES_SERVICE_HOST"), os.Getenv("KUBERNETES_SERVICE_PORT")), Dir: podCredentials}
		cfg.Accounts = tenants.NewAccounts(tenants.AccountsConfig{Audience: t.Audience, Get: server.Get, Store: d.data, Log: d.log})
		p.updaters = append(p.updaters, cfg.Accounts.Run)
	}
	if p.Registry, err = tenants.Open(cfg); err != nil {
		return fmt.Errorf("--tenants-file: %w", err)
	}
	p.updaters = append(p.updaters, p.Registry.Run, certificate.Run)
	t.Listen = cmp.Or(t.Listen, net.JoinHostPort(d.opt.Bind, options.DefaultTenantPort))
	// Links have their own pings, so they need no TCP keepalive.
	l, err := mtu.Listen(net.ListenConfig{KeepAlive: -1}, t.Listen)
	if err != nil {
		return fmt.Errorf("listen for tenants at %s (change --tenants-listen, or stop the program that uses it): %w", t.Listen, err)
	}
	d.undo = append(d.undo, func() { _ = l.Close() })
	at := l.Addr().(*net.TCPAddr)
	if p.Address = at.String(); at.IP.IsUnspecified() || at.IP.Equal(net.ParseIP(d.opt.Bind)) {
		p.Address = d.opt.Advertised(at.Port)
	}
	p.listener, p.secure, d.tenants = l, certificate.Secure, p
	return nil
}

// serveTenants serves the tenants' port, and follows its files, until ctx ends.
func (d *Daemon) serveTenants(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	var updating sync.WaitGroup
	defer updating.Wait()
	defer cancel()
	for _, run := range d.tenants.updaters {
		updating.Go(func() { _ = run(ctx) }) // they return only nil
	}
	d.log.Info("serving tenants", key.Address, d.tenants.Address)
	logins := handshakelimit.NewLoginGate(uds.DescriptorsMax(), d.log)
	return link.ServeTenants(ctx, d.tenants.listener, logins, d.tenants.secure, d.agent)
}

// usableMemory returns the smaller of the host's memory and the container's limit, or 0 if neither is known.
func usableMemory() int64 {
	var limits []int64
	for _, source := range []struct {
		path, format string
		unit         int64
	}{
		{"/proc/meminfo", "MemTotal: %d", 1 << 10}, {"/sys/fs/cgroup/memory.max", "%d", 1}, {"/sys/fs/cgroup/memory/memory.limit_in_bytes", "%d", 1},
	} {
		var n int64
		text, err := os.ReadFile(source.path)
		if _, unparsed := fmt.Sscanf(string(text), source.format, &n); errors.Join(err, unparsed) == nil {
			limits = append(limits, n*source.unit)
		}
	}
	if len(limits) == 0 {
		return 0
	}
	return slices.Min(limits)
}
