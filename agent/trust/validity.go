package trust

import (
	"bytes"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/raftlock/raftlock/internal/typed"
)

// validityError says that a handshake failed because a certificate has expired, or is not valid yet. It matches
// ErrForeign in errors.Is, because the agent cannot rule out another cluster.
type validityError string

func (s validityError) Error() string        { return string(s) }
func (s validityError) Is(target error) bool { return target == ErrForeign }

// OutsideValidity tells package gossip that the peer may well belong to this cluster.
func (validityError) OutsideValidity() {}

// CheckValidity returns an error if other agents would now refuse this agent's certificate, because it or one of
// its CAs has expired or is not valid yet. The error names the file and the cure.
func (g *Guard) CheckValidity() error {
	own, now := g.currentCertificate(), time.Now()
	invalid := own.invalidAt(now)
	if invalid == nil {
		return nil
	}
	return errors.New(g.nameOf(own, invalid) + " " + validityProblem(invalid, now))
}

// nameOf names a certificate of own's chain or one of its roots, with the file.
func (g *Guard) nameOf(own *credential, c *x509.Certificate) string {
	switch {
	case c == own.chain[0]:
		return fmt.Sprintf("--tls-cert %s: the certificate", g.config.Cert)
	case slices.Contains(own.chain, c) && !slices.ContainsFunc(own.roots, c.Equal): // a root counts only in --tls-ca
		return fmt.Sprintf("--tls-cert %s: the CA %q in it", g.config.Cert, c.Subject)
	}
	return fmt.Sprintf("--tls-ca %s: the CA %q", g.config.CA, c.Subject)
}

// invalidAt returns the certificate for whose dates a handshake would refuse this agent, or nil. c may be nil.
func (c *credential) invalidAt(at time.Time) *x509.Certificate {
	if c == nil {
		return nil
	}
	// The dates are compared first, because that is cheap. The handshake's own check has the last word: an expired
	// CA may have a renewed twin.
	invalid := firstInvalid(c.chain, c.roots, at)
	if invalid == nil || c.check(c.chain, at) == nil {
		return nil
	}
	if first := c.firstToExpire(at); at.After(first.NotAfter) {
		return first
	}
	return invalid
}

// firstInvalid returns the first certificate that is not valid at a time, among a chain and the roots that may have
// issued it. It returns nil if all are valid.
func firstInvalid(chain, roots []*x509.Certificate, at time.Time) *x509.Certificate {
	invalid := func(c *x509.Certificate) bool { return at.Before(c.NotBefore) || at.After(c.NotAfter) }
	all := slices.Concat(chain, issuers(chain, roots))
	if i := slices.IndexFunc(all, invalid); i >= 0 {
		return all[i]
	}
	return nil
}

// issuers returns the roots that may have issued a certificate of the chain.
func issuers(chain, roots []*x509.Certificate) []*x509.Certificate {
	return slices.DeleteFunc(slices.Clone(roots), func(root *x509.Certificate) bool {
		return !slices.ContainsFunc(chain, func(c *x509.Certificate) bool { return bytes.Equal(c.RawIssuer, root.RawSubject) })
	})
}

const dateLayout = time.DateTime + " MST"

// validityProblem completes a sentence about a certificate that is not valid at a time.
func validityProblem(c *x509.Certificate, at time.Time) string {
	if at.Before(c.NotBefore) {
		return "is not valid before " + c.NotBefore.UTC().Format(dateLayout) + ": check the clocks, or replace it"
	}
	return "expired at " + c.NotAfter.UTC().Format(dateLayout) + ": renew it"
}

// validityErrorOf returns the error of a handshake that failed for the dates of invalid. That is leaf or one of
// its CAs. whose is "this agent's" or "the peer's".
func validityErrorOf(whose string, leaf, invalid *x509.Certificate, at time.Time) error {
	if invalid == leaf {
		return validityError(whose + " certificate " + validityProblem(invalid, at))
	}
	return validityError("a CA of " + whose + " certificate " + validityProblem(invalid, at))
}

// certificatesIn returns the certificates of a PEM file, without those that cannot be parsed.
func certificatesIn(file string) (found []*x509.Certificate) {
	for block, rest := pem.Decode([]byte(typed.Text(file))); block != nil; block, rest = pem.Decode(rest) {
		if c, err := x509.ParseCertificate(block.Bytes); err == nil {
			found = append(found, c)
		}
	}
	return found
}
