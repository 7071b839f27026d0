package trust

import (
	"errors"
	"io"
	"net"
	"strconv"
	"syscall"
	"testing"
	"time"
)

func TestDialProblemIsThatOfTheLastConnection(t *testing.T) {
	ours := newAuthority(t).with(t, agentName, time.Hour)
	for name, test := range map[string]struct{ own, other Config }{
		"in the handshake":  {ours, newAuthority(t).with(t, agentName, time.Hour)},
		"in the first read": {Config{Plaintext: true}, Config{KeyFile: keyFile(t, 1)}},
	} {
		t.Run(name, func(t *testing.T) {
			g := open(t, test.own)
			c := connect(g, open(t, test.other))
			c.close()
			if got := g.DialProblem("to"); c.dialErr == nil || got != c.dialErr.Error() {
				t.Errorf("got %q after %v", got, c.dialErr)
			}
			connect(g, open(t, test.own)).close()
			if got := g.DialProblem("to"); got != "" {
				t.Errorf("got %q after a success", got)
			}
		})
	}
}

func TestDialProblemIsOnlyAboutAuthentication(t *testing.T) {
	g := open(t, Config{Plaintext: true})
	for _, err := range []error{errHungUp, io.EOF} {
		g.noteDial("to", ErrForeign)
		g.noteDial("to", err)
		if got := g.DialProblem("to"); got != "" {
			t.Errorf("got %q after %v", got, err)
		}
	}
}

func TestFailedDialsAreBounded(t *testing.T) {
	g := open(t, Config{Plaintext: true})
	for i := range failedDialsMax + 1 {
		g.noteDial(strconv.Itoa(i), ErrForeign)
	}
	if len(g.failedDials) > failedDialsMax || g.DialProblem(strconv.Itoa(failedDialsMax)) == "" {
		t.Errorf("%d addresses, or not the newest", len(g.failedDials))
	}
}

func TestShortageIsThatOfTheLastConnection(t *testing.T) {
	g := &Guard{failedDials: map[string]string{}}
	noPort := &net.OpError{Op: "dial", Err: syscall.EADDRNOTAVAIL}
	for _, later := range []error{nil, syscall.ECONNREFUSED, ErrForeign} {
		if g.noteDial("a", noPort); !errors.Is(g.Shortage(), noPort) {
			t.Errorf("without a local port: %v", g.Shortage())
		}
		if g.noteDial("b", later); g.Shortage() != nil {
			t.Errorf("after %v: %v", later, g.Shortage())
		}
	}
}
