package route

import (
	"errors"
	"strings"
	"testing"
)

func TestOnlyPortsForAgentsAreBlamed(t *testing.T) {
	for address, want := range map[string]bool{"a:7946": true, "[::1]:7950": true, "a:7953": false, "a:443": false, "a:17950": false} {
		if got := portAdvice(address); strings.Contains(got, "port for tenants") != want {
			t.Errorf("%s: got %q", address, got)
		}
	}
}

func TestAFailedLoginNamesTheAddressAsItWasGiven(t *testing.T) {
	const failure = "dial tcp 10.0.0.5:7953: connect: no route to host"
	for address, want := range map[string]string{"locks.example:7953": "locks.example:7953: " + failure, "10.0.0.5:7953": failure} {
		if got := (&attempt{address: address, err: errors.New(failure)}).failure(); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
