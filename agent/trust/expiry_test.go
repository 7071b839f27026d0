package trust

import (
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"math/big"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlock/raftlock/internal/finding"
)

const day = 24 * time.Hour

// validFor returns a CA with the same key, which is valid between two days, counted from today. parent may be nil.
func (a *authority) validFor(t *testing.T, name string, from, to time.Duration, parent *authority) *authority {
	t.Helper()
	template := &x509.Certificate{
		SerialNumber: big.NewInt(3), Subject: pkix.Name{CommonName: name}, IsCA: true, BasicConstraintsValid: true,
		NotBefore: time.Now().Add(from * day), NotAfter: time.Now().Add(to * day),
	}
	signer, key := template, a.key
	if parent != nil {
		signer, key = parent.certificate, parent.key
	}
	der, err := x509.CreateCertificate(rand.Reader, template, signer, a.key.Public(), key)
	if err != nil {
		t.Fatal(err)
	}
	certificate, err := x509.ParseCertificate(der)
	if err != nil {
		t.Fatal(err)
	}
	return &authority{certificate, a.key}
}

// The agent's own certificate is valid from day 0 to day 100.
func TestChainExpires(t *testing.T) {
	type days [2]time.Duration
	for _, c := range []struct {
		name         string
		roots        []days // twins with one key
		intermediate days
		today, ends  time.Duration
		warning      string
	}{
		{"the own certificate is first", []days{{0, 365}}, days{}, 99, 100, ""},
		{"it ends with its root", []days{{0, 100}}, days{}, 99, 100, ""},
		{"the root is first", []days{{0, 50}}, days{}, 42, 50, ""},
		{"the root ends soon", []days{{0, 50}}, days{}, 44, 50, `ca.pem: the CA "CN=root" expires at 2000-02-20 00:00:00 UTC; renew it`},
		{"the root has ended", []days{{0, 50}}, days{}, 51, 50, `ca.pem: the CA "CN=root" expired at 2000-02-20`},
		{"both have ended", []days{{0, 50}}, days{}, 101, 50, `ca.pem: the CA "CN=root" expired at 2000-02-20`},
		{"an intermediate is first", []days{{0, 50}}, days{0, 30}, 29, 30, `cert.pem: the CA "CN=middle" in it expires at`},
		{"a root before its intermediate", []days{{0, 20}}, days{0, 30}, 19, 20, `ca.pem: the CA "CN=root" expires at`},
		{"a twin takes over", []days{{0, 50}, {40, 365}}, days{}, 49, 100, ""},
		{"a twin has taken over", []days{{0, 50}, {40, 365}}, days{}, 51, 100, ""},
		{"the twin ends too", []days{{0, 50}, {40, 60}}, days{}, 61, 60, `"CN=root" expired at 2000-03-01`},
		{"a twin comes too late", []days{{0, 50}, {60, 365}}, days{}, 55, 50, `"CN=root" expired at 2000-02-20`},
		{"a late twin has come", []days{{0, 50}, {60, 365}}, days{}, 61, 100, ""},
		{"a root was renewed within the own certificate's time", []days{{10, 60}}, days{}, 20, 60, ""},
		{"an intermediate was", []days{{0, 365}}, days{10, 60}, 20, 60, ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				start, key := time.Now(), newAuthority(t)
				var issuer *authority
				roots := newAuthority(t).validFor(t, "unrelated", 0, 1, nil).pem()
				for _, r := range c.roots {
					issuer = key.validFor(t, "root", r[0], r[1], nil)
					roots += issuer.pem()
				}
				intermediate := ""
				if c.intermediate != (days{}) {
					issuer = newAuthority(t).validFor(t, "middle", c.intermediate[0], c.intermediate[1], issuer)
					intermediate = issuer.pem()
				}
				cfg := issuer.with(t, agentName, 100*day)
				leaf, err := os.ReadFile(cfg.Cert)
				if err != nil {
					t.Fatal(err)
				}
				write(t, cfg.Cert, string(leaf)+intermediate)
				write(t, cfg.CA, roots)
				time.Sleep(c.today * day)

				g := open(t, cfg)
				if !g.ChainExpires().Equal(start.Add(c.ends*day)) || !g.Expires().Equal(start.Add(100*day)) {
					t.Errorf("the chain expires at %v, and the own certificate at %v", g.ChainExpires(), g.Expires())
				}
				warning := finding.Sentence(g.ExpiringCA())
				if (warning == "") != (c.warning == "") || !strings.Contains(warning, c.warning) {
					t.Errorf("the warning is %q, want %q", warning, c.warning)
				}
				invalid := g.CheckValidity()
				if c.today > c.ends && (invalid == nil || invalid.Error() != warning) {
					t.Errorf("the advice is %v, but the warning %q", invalid, warning)
				}
				contact := connect(g, open(t, cfg))
				defer contact.close()
				if (contact.dialErr == nil) != (invalid == nil) {
					t.Errorf("the handshake ends with %v, but the advice is %v", contact.dialErr, invalid)
				}
			})
		})
	}
}

// The agent's own certificate is valid from day 0 to day 100, and its CA was renewed for days 10 to 60.
func TestRenewedCAIsLoadedOnlyWhileItIsValid(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start, root := time.Now(), newAuthority(t).validFor(t, "root", 10, 60, nil)
		cfg := root.with(t, agentName, 100*day)
		write(t, cfg.CA, root.pem())
		for _, today := range []time.Duration{5, 20, 61} {
			time.Sleep(time.Until(start.Add(today * day)))
			if _, err := Open(cfg); (err == nil) != (today == 20) {
				t.Errorf("on day %d, the load ends with %v", today, err)
			}
		}
	})
}

// Some tools put the root into the file of the certificate too. Renewing it there would not help.
func TestExpiringRootIsNamedInItsOwnFile(t *testing.T) {
	root := newAuthority(t).validFor(t, "root", -1, 1, nil)
	cfg := root.with(t, agentName, 100*day)
	leaf, err := os.ReadFile(cfg.Cert)
	if err != nil {
		t.Fatal(err)
	}
	write(t, cfg.Cert, string(leaf)+root.pem())
	write(t, cfg.CA, root.pem())
	if got := finding.Sentence(open(t, cfg).ExpiringCA()); !strings.HasPrefix(got, "--tls-ca ") {
		t.Errorf("the warning is %q", got)
	}
}
