package daemon

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"strings"

	"github.com/raftlock/raftlock/agent/daemon/address"
	"github.com/raftlock/raftlock/agent/link"
	"github.com/raftlock/raftlock/agent/link/linkpb"
	"github.com/raftlock/raftlock/agent/local/route"
	"github.com/raftlock/raftlock/agent/local/service"
	"github.com/raftlock/raftlock/agent/local/tenant"
	"github.com/raftlock/raftlock/agent/trust"
)

// openTenant is openAgent for options.RoleTenant.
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
		Name: d.opt.Name, Join: d.opt.TenantJoin(), Token: d.opt.Token, TokenFile: strings.ToValidUTF8(d.opt.TokenFile, "?"),
		Pins: pins, Store: d.data,
		Clock: d.kernel.clock, Rand: rand.Reader, Log: d.log, Gone: d.kernel.gone, Problems: &d.problems,
		Admit: host.limiter.Admit, Limits: host.limiter.Limits(), Policy: host.policy, Audit: host.services.Audit, Caller: host.services.Caller,
		TracerProvider: d.opt.Telemetry.TracerProvider(), Metrics: d.opt.Telemetry.Instruments(),
	}
	if d.opt.PrefixGiven {
		cfg.Prefix = &d.opt.Prefix
	}
	d.resolver = address.NewResolver()
	secured := func(ctx context.Context, address string) (net.Conn, error) {
		return pins.Dial(ctx, address, d.resolver.Dial)
	}
	cfg.Dial = func(ctx context.Context, address string, login *linkpb.Login) (link.UpConn, *linkpb.Welcome, error) {
		conn, welcome, err := link.DialTenant(ctx, secured, address, login)
		if errors.Is(err, trust.ErrWrongServer) {
			err = route.LoginError{Err: fmt.Errorf("%w, at %s", err, address)}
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
