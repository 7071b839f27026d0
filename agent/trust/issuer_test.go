package trust

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"
)

func TestTheMissingIssuerIsNamed(t *testing.T) {
	root := newAuthority(t)
	upper := newAuthority(t).validFor(t, "upper", -1, 9, root)
	lower := newAuthority(t).validFor(t, "lower", -1, 9, upper)
	stranger := newAuthority(t).validFor(t, "stranger", -1, 9, nil)
	for _, c := range []struct{ appended, roots, want string }{
		{"", root.pem(), `the issuer "CN=lower" was not found: append an intermediate CA to --tls-cert, or a root CA to --tls-ca`},
		{upper.pem(), root.pem(), `the issuer "CN=lower" was not found`},
		{lower.pem(), root.pem(), `the issuer "CN=upper" was not found`},
		{upper.pem() + lower.pem(), stranger.pem(), `the issuer "CN=authority" was not found`},
		{lower.pem() + upper.pem() + root.pem(), stranger.pem(), `the issuer "CN=authority" is self-signed, and is not in --tls-ca`},
		{lower.pem() + upper.pem(), newAuthority(t).pem(), `candidate authority certificate "authority")`}, // it has another key
	} {
		config := lower.with(t, agentName, day)
		leaf, err := os.ReadFile(config.Cert)
		if err != nil {
			t.Fatal(err)
		}
		write(t, config.Cert, string(leaf)+c.appended)
		write(t, config.CA, c.roots)
		if _, err := Open(config); !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("got %v, want %s", err, c.want)
		}
	}
}

// The peer accepts its own certificate, because it has the intermediate CA among its roots.
func TestTheMissingIssuerOfAPeerIsNamed(t *testing.T) {
	root := newAuthority(t)
	peer := newAuthority(t).validFor(t, "two\nlines", -1, 9, root).with(t, agentName, day)
	c := connect(open(t, root.with(t, agentName, day)), open(t, peer))
	defer c.close()
	const want = `the issuer "CN=two\nlines" was not found: append an intermediate CA to the peer's --tls-cert, or a root CA to this agent's --tls-ca`
	if !errors.Is(c.dialErr, ErrForeign) || !strings.HasSuffix(c.dialErr.Error(), want) {
		t.Errorf("got %v", c.dialErr)
	}
}
