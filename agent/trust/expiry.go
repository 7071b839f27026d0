package trust

import (
	"crypto/x509"
	"slices"
	"time"

	"github.com/raftlock/raftlock/internal/finding"
)

// renewalNotice is the most notice that an agent gives before a certificate expires.
const renewalNotice = 7 * 24 * time.Hour

// Expires returns when this agent's own certificate expires. It is zero if the agent has none.
func (g *Guard) Expires() time.Time {
	if c := g.currentCertificate(); c != nil {
		return c.chain[0].NotAfter
	}
	return time.Time{}
}

// ExpiresSoon reports whether this agent's own certificate should have been renewed by now: less
// than a quarter of its lifetime is left, and less than seven days. (Programs that renew
// certificates often begin when a third is left.)
func (g *Guard) ExpiresSoon() bool {
	c := g.currentCertificate()
	if c == nil {
		return false
	}
	leaf := c.chain[0]
	return time.Until(leaf.NotAfter) < min(leaf.NotAfter.Sub(leaf.NotBefore)/4, renewalNotice)
}

// ChainExpires returns when other agents begin to refuse this agent's certificate, because it or one of its CAs
// expires. It is zero if the agent has none.
func (g *Guard) ChainExpires() time.Time {
	if c := g.currentCertificate(); c != nil {
		return c.firstToExpire(time.Now()).NotAfter
	}
	return time.Time{}
}

// ExpiringCA names the CA that makes the chain expire before this agent's own certificate.
// It returns nil if there is none, or if more than seven days are left.
func (g *Guard) ExpiringCA() *finding.Finding {
	c, now := g.currentCertificate(), time.Now()
	if c == nil {
		return nil
	}
	ca := c.firstToExpire(now)
	switch {
	case ca == c.chain[0] || ca.NotAfter.Sub(now) >= renewalNotice:
		return nil
	case now.After(ca.NotAfter):
		return finding.CAExpired.New(finding.Values{"certificate": g.nameOf(c, ca), "error": validityProblem(ca, now)})
	}
	return finding.CAExpires.New(finding.Values{"certificate": g.nameOf(c, ca), "date": ca.NotAfter.UTC().Format(dateLayout)})
}

func (g *Guard) currentCertificate() *credential {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.certificate
}

// lastValid returns the certificates with whose end a time of validity of the chain ends, the earliest first. A CA is
// not among them if a renewed twin, or another path to a root, takes over. Of two with the same end, the one nearer to
// the agent's own is returned.
func (c *credential) lastValid() (ends []*x509.Certificate) {
	for _, x := range slices.Concat(c.chain, issuers(c.chain, c.roots)) {
		known := slices.ContainsFunc(ends, func(end *x509.Certificate) bool { return end.NotAfter.Equal(x.NotAfter) })
		if !known && c.check(c.chain, x.NotAfter) == nil && c.check(c.chain, x.NotAfter.Add(time.Second)) != nil {
			ends = append(ends, x)
		}
	}
	slices.SortFunc(ends, func(a, b *x509.Certificate) int { return a.NotAfter.Compare(b.NotAfter) })
	return ends
}

// firstToExpire returns the certificate whose end will make the chain invalid, or has done so.
func (c *credential) firstToExpire(at time.Time) *x509.Certificate {
	var past *x509.Certificate
	for _, end := range c.ends {
		switch {
		case at.After(end.NotAfter):
			past = end
		case past == nil || c.check(c.chain, at) == nil:
			return end
		}
	}
	if past == nil {
		return c.chain[0]
	}
	return past
}
