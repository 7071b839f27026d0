package trust

import (
	"context"
	"errors"
	"net"
	"testing"
)

func TestWithoutAKeyNobodyIsAccepted(t *testing.T) {
	alone := open(t, Config{})
	for name, peer := range map[string]Config{
		"plaintext":           {Plaintext: true},
		"a key":               {KeyFile: keyFile(t, 1)},
		"a key and plaintext": {KeyFile: keyFile(t, 1), Plaintext: true},
	} {
		c := connect(open(t, peer), alone)
		if !errors.Is(c.acceptErr, ErrForeign) {
			t.Errorf("a peer with %s: %v", name, c.acceptErr)
		}
		c.close()
		if _, err := alone.Unseal(open(t, peer).Seal([]byte("ping"))); !errors.Is(err, ErrForeign) {
			t.Errorf("a packet of a peer with %s: %v", name, err)
		}
	}
}

// Another user can listen at an address that the agent remembers from an earlier cluster.
func TestWithoutAKeyNobodyIsDialled(t *testing.T) {
	alone := open(t, Config{})
	_, err := alone.Dial(t.Context(), "former", func(context.Context, string) (net.Conn, error) {
		t.Error("it connects")
		return nil, net.ErrClosed
	})
	if !errors.Is(err, ErrForeign) || alone.DialProblem("former") != errNoKey.Error() {
		t.Errorf("%v, and the problem is %q", err, alone.DialProblem("former"))
	}
}
