package trust

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// CheckValidity must agree with what a handshake does. The CAs of these tests last for 365 days.
func TestCheckValidityPredictsHandshakes(t *testing.T) {
	for _, c := range []struct {
		name           string
		lifetime, wait time.Duration
		renewCA        bool
		want           string
	}{
		{"valid", 2 * day, day, false, ""},
		{"an expired certificate", day, 2 * day, false, "cert.pem: the certificate expired at 2000-01-02 00:00:00 UTC: renew it"},
		{"an expired CA", 400 * day, 366 * day, false, `ca.pem: the CA "CN=authority" expired at 2000-12-31`},
		{"an expired CA beside its renewal", 400 * day, 366 * day, true, ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ca := newAuthority(t)
				own, other := ca.with(t, agentName, c.lifetime), ca.with(t, agentName, 400*day)
				time.Sleep(c.wait)
				if c.renewCA {
					both := ca.pem()
					ca.renew(t)
					both += ca.pem()
					write(t, own.CA, both)
					write(t, other.CA, both)
				}
				a, b := open(t, own), open(t, other)
				if err := a.CheckValidity(); (err == nil) != (c.want == "") || !strings.Contains(fmt.Sprint(err), c.want) {
					t.Errorf("got %v, want %q", err, c.want)
				}
				for _, contact := range []*contact{connect(a, b), connect(b, a)} {
					defer contact.close()
					for _, err := range []error{contact.dialErr, contact.acceptErr} {
						if (err == nil) != (c.want == "") || err != nil && !errors.As(err, new(validityError)) {
							t.Errorf("the handshake ends with %v", err)
						}
					}
				}
			})
		})
	}
}

// A new date would not help an agent of another CA.
func TestExpiredCertificateOfAnotherCAIsOnlyForeign(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ours, theirs := open(t, newAuthority(t).with(t, agentName, 48*time.Hour)), open(t, newAuthority(t).with(t, agentName, time.Hour))
		time.Sleep(2 * time.Hour)
		c := connect(ours, theirs)
		defer c.close()
		if !errors.Is(c.dialErr, ErrForeign) || errors.As(c.dialErr, new(validityError)) {
			t.Errorf("got %v", c.dialErr)
		}
	})
}
