package daemon

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/raftlock/raftlock/agent"
	"github.com/raftlock/raftlock/agent/cluster/tenants"
	"github.com/raftlock/raftlock/internal/mtu"
	"github.com/raftlock/raftlock/internal/typed"
	"github.com/raftlock/raftlock/internal/undecided"
	"github.com/raftlock/raftlock/link"
	"github.com/raftlock/raftlock/telemetry/key"
	"github.com/raftlock/raftlock/trust"
	"github.com/raftlock/raftlock/uds"
)

// podCredentials is where Kubernetes mounts a pod's own token.
const podCredentials = "/var/run/secrets/kubernetes.io/serviceaccount"

// TenantPortOptions configure the port for tenants' sidecars.
type TenantPortOptions struct {
	// File lists the tenants. Without one, the agent has no such port.
	File string
	// Listen is a host:port. The default is port 7953 of Options.Bind.
	Listen string
	// Cert and Key are the PEM files of the certificate that sidecars pin.
	Cert, Key string
	// Audience, if not empty, is the audience of the Kubernetes ServiceAccount tokens that are accepted.
	Audience string
	// FormerClusters has the ids of the clusters whose sidecars a restored cluster takes over.
	FormerClusters []string
}

// clusterIDForm matches the id of a cluster, also of a recovered one.
var clusterIDForm = regexp.MustCompile(`^[0-9a-f]{32}(-[0-9]+-[0-9a-f]{8})?$`)

// validateTenantPort checks the options, and that the files can be loaded.
func (o Options) validateTenantPort(bad complain) {
	t := o.TenantPort
	if t.File == "" {
		bad(cmp.Or(t.Listen, t.Cert, t.Key, t.Audience) != "" || len(t.FormerClusters) > 0, "--tenants-file", "is missing: the other --tenants flags need it")
		return
	}
	bad(o.KeyFile == "" || o.trust().Plaintext,
		"--tenants-file", "needs --key-file, and no --insecure-plaintext: otherwise a tenant could join as an agent, and take any lock")
	_, port, _ := net.SplitHostPort(t.Listen)
	_, err := strconv.ParseUint(port, 10, 16)
	bad(t.Listen != "" && err != nil, "--tenants-listen", "%q: give host:port with a port up to 65535, such as 10.0.0.1:7953", t.Listen)
	bad(t.Audience != "" && os.Getenv("KUBERNETES_SERVICE_HOST") == "",
		"--tenants-audience", "works only in a Kubernetes pod, and KUBERNETES_SERVICE_HOST is not set: remove the flag, and list tokens in the tenants file")
	for _, id := range t.FormerClusters {
		bad(!clusterIDForm.MatchString(id), "--tenants-former-clusters", "%q: give a cluster's id, as raftlock snapshot inspect prints it", id)
	}
	quiet := slog.New(slog.DiscardHandler) // openTenantPort logs the same lines later
	if _, err := tenants.Open(tenants.Config{Path: t.File, Store: checkedData(o.DataDir), Log: quiet}); err != nil {
		for line := range strings.Lines(err.Error()) {
			bad(true, "", "%w", typed.About("--tenants-file", fmt.Errorf("--tenants-file: %s", strings.TrimSpace(line))))
		}
	}
	if t.Cert == "" || t.Key == "" {
		bad(true, "--tenants-file", "needs --tenants-cert and --tenants-key: make them with raftlock tenant cert")
		return
	}
	_, err = trust.OpenServerCertificate(t.Cert, t.Key, quiet)
	bad(err != nil, "", "%w", err)
}

// tenantsRemarks returns warnings about the tenants file. validateTenantPort reports its errors.
func (o Options) tenantsRemarks() []string {
	registry, err := tenants.Open(tenants.Config{Path: o.TenantPort.File, Log: slog.New(slog.DiscardHandler)})
	if err != nil {
		return nil
	}
	remarks := registry.Remarks()
	if _, err := os.ReadDir(o.DataDir); errors.Is(err, fs.ErrPermission) {
		remarks = append(remarks, "this user cannot read --data-dir, so it is not checked whether the tenants file changes a first prefix: run the check as root")
	}
	return remarks
}

// checkedData is the path of a data directory, as a tenants.Store that changes nothing.
type checkedData string

// Load takes a file that it cannot read for missing. A start reads it again, and fails then.
func (dir checkedData) Load(name string) ([]byte, error) {
	if data, err := os.ReadFile(filepath.Join(string(dir), name)); err == nil {
		return data, nil
	}
	return nil, nil
}

func (checkedData) Save(string, []byte) error { return nil }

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
	if t.Listen == "" {
		t.Listen = net.JoinHostPort(d.opt.Bind, joinPortOfTenants)
	}
	// Links have their own pings, so they need no TCP keepalive.
	l, err := mtu.Listen(net.ListenConfig{KeepAlive: -1}, t.Listen)
	if err != nil {
		return fmt.Errorf("listen for tenants at %s (change --tenants-listen, or stop the program that uses it): %w", t.Listen, err)
	}
	d.undo = append(d.undo, func() { _ = l.Close() })
	at := l.Addr().(*net.TCPAddr)
	if p.Address = at.String(); at.IP.IsUnspecified() || at.IP.Equal(net.ParseIP(d.opt.Bind)) {
		p.Address = d.opt.advertised(at.Port)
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
	logins := undecided.NewLoginGate(uds.DescriptorsMax(), d.log)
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
