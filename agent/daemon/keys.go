package daemon

import (
	"context"
	"net"
	"sync"
	"time"

	"github.com/raftlock/raftlock/agent/link"
	"github.com/raftlock/raftlock/agent/local/service"
	"github.com/raftlock/raftlock/agent/trust"
	"github.com/raftlock/raftlock/internal/chore"
	"github.com/raftlock/raftlock/internal/finding"
	"github.com/raftlock/raftlock/internal/mtu"
	"github.com/raftlock/raftlock/internal/telemetry/key"
)

// openTrust loads the keys and certificates.
func (d *Daemon) openTrust() (err error) {
	d.trust, err = trust.Open(d.opt.Trust())
	return err
}

// watchKeys follows changes of the key file and the certificates until ctx ends.
func (d *Daemon) watchKeys(ctx context.Context) error {
	stop, err := d.opt.Telemetry.Instruments().ObserveCertificate(d.trust.ChainExpires)
	if err != nil {
		return err
	}
	defer stop()
	var warning sync.WaitGroup
	defer warning.Wait()
	warning.Go(func() {
		watchExpiry(ctx, d.trust.ExpiresSoon, func() { d.warnOfExpiry(d.trust.Expires(), "path", d.opt.TLSCert) })
	})
	warning.Go(func() {
		soon := func() bool { return d.trust.ExpiringCA() != nil }
		watchExpiry(ctx, soon, func() { d.warnOfExpiry(d.trust.ChainExpires(), key.Reason, finding.Sentence(d.trust.ExpiringCA())) })
	})
	return d.trust.Run(ctx)
}

// warnOfExpiry logs the end of a certificate, with an attribute that names it.
func (d *Daemon) warnOfExpiry(end time.Time, attribute, name string) {
	if time.Now().After(end) {
		d.log.Warn("the certificate has expired", "expired", end, attribute, name)
	} else {
		d.log.Warn("the certificate expires soon", "expires", end, attribute, name)
	}
}

// certificateRefused says why new connections with other agents fail, if the dates of its certificate or
// its CA are the cause. A sole voter that knows no other agent needs no connection.
func (d *Daemon) certificateRefused() *finding.Finding {
	err := d.trust.CheckValidity()
	if err == nil || len(d.agent.Raft().Servers()) == 1 && len(d.pool.All()) <= 1 {
		return nil
	}
	return finding.Certificate.New(finding.Values{"error": err})
}

const (
	// expiryInterval is how often the agent checks whether its certificate expires soon. Some
	// certificates are valid for an hour only.
	expiryInterval = time.Minute
	// expiryWarningInterval is the interval between warnings about the same certificate.
	expiryWarningInterval = 24 * time.Hour
)

// watchExpiry calls warn when a certificate expires soon, and once a day after that, until
// ctx ends.
func watchExpiry(ctx context.Context, soon func() bool, warn func()) {
	for warned := (time.Time{}); ; {
		switch {
		case !soon():
			warned = time.Time{}
		case time.Since(warned) >= expiryWarningInterval:
			warned = time.Now()
			warn()
		}
		select {
		case <-chore.After(expiryInterval):
		case <-ctx.Done():
			return
		}
	}
}

// secured adds mutual authentication to a function that connects to another agent.
func (d *Daemon) secured(connect link.DialFunc) link.DialFunc {
	return func(ctx context.Context, addr string) (net.Conn, error) { return d.trust.Dial(ctx, addr, connect) }
}

func connectTCP(ctx context.Context, addr string) (net.Conn, error) {
	return mtu.Dial(ctx, net.Dialer{}, addr)
}

// security describes the keys and the certificate for the status.
func (d *Daemon) security() service.Security {
	foreignTargets, _ := d.pool.ForeignTargets()
	expires := d.trust.Expires()
	return service.Security{
		Keys: d.trust.Keys(), Plaintext: d.opt.Trust().Plaintext,
		Expires: expires, Renew: d.trust.ExpiresSoon(), Expired: !expires.IsZero() && time.Now().After(expires),
		ForeignTargets: foreignTargets,
	}
}
