package trust

import (
	"bytes"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"math/big"
	"slices"
	"strings"
	"time"

	"github.com/raftlock/raftlock/internal/typed"
)

// A credential authenticates agents to each other. It is a key from the key file, or a certificate.
type credential struct {
	// protocol is the name of the credential in TLS's list of protocols (ALPN, RFC 7301).
	protocol string
	// own is the certificate that this agent presents.
	own *tls.Certificate
	// check verifies the peer's certificate chain as of the time at. A zero time skips the check of
	// validity dates.
	check func(chain []*x509.Certificate, at time.Time) error
	// chain is own in parsed form, and roots has the accepted CAs. Both are nil for a key.
	chain, roots []*x509.Certificate
	// ends is the result of lastValid.
	ends []*x509.Certificate
}

const (
	keyProtocol         = "rlk1-" // and the id of the key
	certificateProtocol = "raftlock-cert"
)

// keyCredential makes the credential of a key. All agents derive the same Ed25519 key pair from the
// key file, so the self-signed certificate only carries the public key.
func keyCredential(id string, pair ed25519.PrivateKey) credential {
	template := &x509.Certificate{SerialNumber: big.NewInt(1)}
	der, err := x509.CreateCertificate(rand.Reader, template, template, pair.Public(), pair)
	if err != nil {
		panic(err) // cannot happen: the template is valid
	}
	return credential{
		protocol: keyProtocol + id,
		own:      &tls.Certificate{Certificate: [][]byte{der}, PrivateKey: pair},
		check: func(chain []*x509.Certificate, _ time.Time) error {
			if !pair.Public().(ed25519.PublicKey).Equal(chain[0].PublicKey) {
				return foreignError("the peer offers key " + id + ", but does not have it")
			}
			return nil
		},
	}
}

// certificateCredential makes the credential of the PEM files --tls-cert, --tls-key and
// --tls-ca. An expired certificate is no error: it can be renewed while the agent runs.
func certificateCredential(files []string, cfg Config) (*credential, error) {
	peerName := cfg.PeerName
	own, err := keyPair(files[0], files[1])
	if err != nil {
		return nil, typed.Flagf("--tls-cert", "or --tls-key: %s and %s are not a certificate and its key: %w", cfg.Cert, cfg.CertKey, err)
	}
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM([]byte(typed.Text(files[2]))) {
		return nil, typed.About("--tls-ca", fmt.Errorf("--tls-ca: the file has no certificate: %s", cfg.CA))
	}
	verifyAt := func(chain []*x509.Certificate, at time.Time) error {
		options := x509.VerifyOptions{
			Roots: roots, Intermediates: x509.NewCertPool(), CurrentTime: at,
			KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
		}
		for _, c := range chain[1:] {
			options.Intermediates.AddCert(c)
		}
		if _, err := chain[0].Verify(options); err != nil {
			return err
		}
		if !slices.Contains(namesOf(chain[0]), peerName) {
			return fmt.Errorf("the certificate does not have the name %s (--tls-peer-name)", peerName)
		}
		return nil
	}
	parsedRoots := certificatesIn(files[2])
	verify := func(chain []*x509.Certificate, at time.Time) error {
		if !at.IsZero() {
			return verifyAt(chain, at)
		}
		err := verifyAt(chain, chain[0].NotBefore)
		validAt := func(at time.Time) bool { return verifyAt(chain, at) == nil }
		if err != nil && slices.ContainsFunc(timesAfterRenewals(chain, parsedRoots), validAt) {
			return nil
		}
		return err
	}
	var chain []*x509.Certificate
	for _, der := range own.Certificate {
		c, err := x509.ParseCertificate(der)
		if err != nil {
			return nil, typed.About("--tls-cert", fmt.Errorf("--tls-cert: %s: %w", cfg.Cert, err))
		}
		chain = append(chain, c)
	}
	// A CA that was valid only at other times is refused, so that a reload keeps the one that works.
	err = verifyAt(chain, chain[0].NotBefore)
	if err != nil && verifyAt(chain, time.Now()) != nil && verifyAt(chain, chain[0].NotAfter) != nil {
		return nil, typed.About("--tls-cert", fmt.Errorf("--tls-cert: other agents would refuse this certificate: %s, checked against %s: %w",
			cfg.Cert, cfg.CA, nameIssuer(err, chain, parsedRoots, "--tls-cert", "--tls-ca")))
	}
	c := &credential{
		protocol: certificateProtocol,
		own:      &own,
		chain:    chain,
		roots:    parsedRoots,
		check: func(chain []*x509.Certificate, at time.Time) error {
			err := verify(chain, at)
			if err == nil {
				return nil
			}
			if invalid := firstInvalid(chain, parsedRoots, at); invalid != nil && verify(chain, time.Time{}) == nil {
				return validityErrorOf("the peer's", chain[0], invalid, at)
			}
			err = nameIssuer(err, chain, parsedRoots, "the peer's --tls-cert", "this agent's --tls-ca")
			return foreignError("the peer's certificate is refused: " + err.Error())
		},
	}
	c.ends = c.lastValid()
	return c, nil
}

// nameIssuer adds the CA that is missing, and where it belongs, to the error of a chain that leads to none of the roots.
// If a CA has the issuer's name but does not fit, the error names it already.
func nameIssuer(err error, chain, roots []*x509.Certificate, certFile, caFile string) error {
	if !errors.As(err, new(x509.UnknownAuthorityError)) {
		return err
	}
	last := chain[0]
	for range chain { // a stranger's CAs may have issued each other
		issued := func(ca *x509.Certificate) bool { return bytes.Equal(ca.RawSubject, last.RawIssuer) }
		i := slices.IndexFunc(chain, issued)
		switch {
		case slices.ContainsFunc(roots, issued):
			return err
		case i < 0:
			return fmt.Errorf("%w: the issuer %.200q was not found: append an intermediate CA to %s, or a root CA to %s", err, last.Issuer, certFile, caFile)
		case chain[i] == last:
			return fmt.Errorf("%w: the issuer %.200q is self-signed, and is not in %s", err, last.Issuer, caFile)
		}
		last = chain[i]
	}
	return err
}

// timesAfterRenewals returns times at which a chain may be valid if one of its CAs was renewed after its first
// certificate was issued. They are few, because a stranger can send a long chain.
func timesAfterRenewals(chain, roots []*x509.Certificate) []time.Time {
	newest := slices.MaxFunc(chain, func(a, b *x509.Certificate) int { return a.NotBefore.Compare(b.NotBefore) })
	times := []time.Time{time.Now(), chain[0].NotAfter, newest.NotBefore}
	for _, root := range issuers(chain, roots) {
		times = append(times, root.NotBefore)
	}
	return times
}

// keyPair parses the contents of a certificate's file and of its key's file.
func keyPair(certificate, key string) (tls.Certificate, error) {
	pair, err := tls.X509KeyPair([]byte(typed.Text(certificate)), []byte(typed.Text(key)))
	if err != nil && strings.Contains(typed.Text(key), "ENCRYPTED") {
		err = errors.New("the private key is encrypted, and the agent takes no passphrase: " +
			"decrypt it with openssl pkey -in FILE -out NEW-FILE, and let only the agent's user read the new file")
	}
	return pair, err
}

func namesOf(c *x509.Certificate) []string {
	names := slices.Clone(c.DNSNames)
	for _, uri := range c.URIs {
		names = append(names, uri.String())
	}
	return names
}

// choose returns the first credential that is in the list of protocols, or nil.
func choose(credentials []credential, protocols []string) *credential {
	for i := range credentials {
		if slices.Contains(protocols, credentials[i].protocol) {
			return &credentials[i]
		}
	}
	return nil
}

func protocolsOf(credentials []credential) []string {
	var protocols []string
	for _, c := range credentials {
		protocols = append(protocols, c.protocol)
	}
	return protocols
}

// describe lists the credentials in an ALPN list, for error messages. The list is untrusted input,
// so only well-formed key ids are echoed.
func describe(protocols []string) string {
	var found []string
	for _, protocol := range protocols {
		id, isKey := strings.CutPrefix(protocol, keyProtocol)
		switch {
		case protocol == certificateProtocol:
			found = append(found, "a certificate")
		case isKey && len(id) == 2*idBytes && strings.Trim(id, "0123456789abcdef") == "":
			found = append(found, "key "+id)
		}
	}
	if len(found) == 0 {
		return "no key"
	}
	return strings.Join(found[:min(len(found), keysMax+1)], " or ")
}
