package daemon

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"os"
	"strconv"
	"strings"

	"github.com/raftlock/raftlock/agent/local/route"
	"github.com/raftlock/raftlock/agent/local/service"
	"github.com/raftlock/raftlock/agent/local/tenant"
	"github.com/raftlock/raftlock/fsm/command"
	"github.com/raftlock/raftlock/internal/typed"
	"github.com/raftlock/raftlock/link"
	"github.com/raftlock/raftlock/link/linkpb"
	"github.com/raftlock/raftlock/trust"
)

const (
	// joinPortOfTenants is the port of a tenant's --join address that has none.
	joinPortOfTenants = "7953"
	// tokenBytesMax leaves room for the rest of a login.
	tokenBytesMax = 12 << 10
)

// validateTenant checks the options of RoleTenant.
func (o Options) validateTenant(bad complain) {
	if o.Role != RoleTenant {
		bad(len(o.ServerPins) > 0, "--server-pin", "is only for --role tenant, but the role is %s: change one of the two", o.Role)
		bad(o.Prefix != "", "--prefix", "%.40q is only for --role tenant, but the role is %s, so names would mean other locks than you expect: change one of the two", o.Prefix, o.Role)
		return
	}
	bad(len(o.Join) == 0, "--role", "tenant needs --join: give the host, or host:port, of the servers' port for tenants")
	for _, address := range o.tenantJoin() {
		host, port, _ := net.SplitHostPort(address)
		number, err := strconv.ParseUint(port, 10, 16)
		bad(host == "" || strings.ContainsAny(host, "/@") || err != nil || number == 0, "--join", "%q: give host or host:port, with a port from 1 to 65535", address)
	}
	bad(o.TokenFile == "", "--role", "tenant needs --token-file: give the file with the tenant's token")
	if o.TokenFile != "" {
		_, err := o.token()
		bad(err != nil, "", "%w", err)
	}
	bad(len(o.ServerPins) == 0, "--role", "tenant needs --server-pin: the cluster's operator has it, from raftlock tenant cert")
	_, err := trust.ParsePins(o.ServerPins)
	bad(err != nil, "--server-pin", "%v", err)
	bad(o.Prefix != "" && (command.ValidName(o.Prefix) != "" || o.Prefix[0] == '/'), "--prefix", "%.40q: give the beginning of a lock name, without a leading slash, such as shop/", o.Prefix)
	bad(o.KeyFile != "" || o.TLSCert != "", "--role", "tenant has no cluster key and no certificate: remove --key-file and --tls-cert")
	bad(o.Dev || o.PreferLeader || len(o.Initial) > 0, "--role", "tenant never votes: remove --dev, --prefer-leader and --initial")
	if o.MetricsAddr != "" {
		o.validateMetricsAddr(bad)
	}
}

// tenantJoin returns the addresses of Join, each with a port.
func (o Options) tenantJoin() (addresses []string) {
	for _, address := range o.Join {
		if _, _, err := net.SplitHostPort(address); err != nil {
			address = net.JoinHostPort(strings.Trim(address, "[]"), joinPortOfTenants)
		}
		addresses = append(addresses, address)
	}
	return addresses
}

// token reads the token file. Its errors never show the token.
func (o Options) token() (string, error) {
	if info, err := os.Stat(o.TokenFile); err == nil && (!info.Mode().IsRegular() || info.Size() > tokenBytesMax) {
		return "", typed.Flagf("--token-file", "%s must be a regular file of at most %d bytes", o.TokenFile, tokenBytesMax)
	}
	text, err := os.ReadFile(o.TokenFile)
	if err != nil {
		return "", typed.About("--token-file", fmt.Errorf("--token-file: %w", err))
	}
	token := strings.TrimSpace(typed.Text(string(text)))
	if token == "" || strings.ContainsFunc(token, func(r rune) bool { return r <= ' ' || r > '~' }) {
		return "", typed.Flagf("--token-file", "%s must have one token and nothing else", o.TokenFile)
	}
	return token, nil
}

// openTenant is openAgent for RoleTenant.
func (d *Daemon) openTenant() error {
	if d.member {
		return fmt.Errorf("the data directory %s belongs to a voter or standby: give a tenant's sidecar another --data-dir", d.opt.DataDir)
	}
	pins, err := trust.ParsePins(d.opt.ServerPins)
	if err != nil {
		return err
	}
	host, err := d.openHost()
	if err != nil {
		return err
	}
	cfg := tenant.Config{
		Name: d.opt.Name, Join: d.opt.tenantJoin(), Token: d.opt.token, TokenFile: strings.ToValidUTF8(d.opt.TokenFile, "?"),
		Pins: pins, Store: d.data,
		Clock: d.kernel.clock, Rand: rand.Reader, Log: d.log, Gone: d.kernel.gone, Problems: &d.problems,
		Admit: host.limiter.Admit, Limits: host.limiter.Limits(), Policy: host.policy, Audit: host.services.Audit, Caller: host.services.Caller,
		TracerProvider: d.opt.Telemetry.TracerProvider(), Metrics: d.opt.Telemetry.Instruments(),
	}
	if d.opt.PrefixGiven {
		cfg.Prefix = &d.opt.Prefix
	}
	d.resolver = newResolver(lookupWith(net.DefaultResolver))
	secured := func(ctx context.Context, address string) (net.Conn, error) {
		return pins.Dial(ctx, address, d.resolver.dial)
	}
	cfg.Dial = func(ctx context.Context, address string, login *linkpb.Login) (link.UpConn, *linkpb.Welcome, error) {
		conn, welcome, err := link.DialTenant(ctx, secured, address, login)
		if errors.Is(err, trust.ErrWrongServer) {
			err = fmt.Errorf("%w: %w, at %s", route.ErrCredentials, err, address)
		}
		return conn, welcome, err
	}
	sidecar, err := tenant.New(cfg)
	if err != nil {
		return fmt.Errorf("create the agent: %w", err)
	}
	d.serve(sidecar, service.NewTenant(sidecar, host.services))
	return nil
}
