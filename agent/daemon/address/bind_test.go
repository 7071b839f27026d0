package address

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"
)

func TestCandidatesForBind(t *testing.T) {
	for _, c := range []struct{ bind, has, want string }{
		{"eth0", "10.0.0.1 fd00::1 fe80::1", "[10.0.0.1]"},
		{"eth0", "169.254.3.4 fd00::1 fe80::1", "[]"},
		{"eth0", "10.0.0.1 10.0.0.2 fd00::1", "[10.0.0.1 10.0.0.2]"},
		{"10.0.0.0/24", "10.0.0.1 10.0.1.1 127.0.0.1", "[10.0.0.1]"},
		{"10.0.0.9/24", "10.0.0.1 10.0.1.1", "[10.0.0.1]"},
		{"0.0.0.0/0", "10.0.0.1 127.0.0.1 169.254.3.4 fd00::1", "[10.0.0.1]"},
		{"::/0", "10.0.0.1 ::1 fd00::1 fe80::1", "[fd00::1]"},
		{"169.254.0.0/16", "10.0.0.1 169.254.3.4", "[169.254.3.4]"},
		{"127.0.0.0/8", "10.0.0.1 127.0.0.1", "[127.0.0.1]"},
	} {
		var ips []netip.Addr
		for ip := range strings.FieldsSeq(c.has) {
			ips = append(ips, netip.MustParseAddr(ip))
		}
		if subnet, err := netip.ParsePrefix(c.bind); err == nil {
			ips = inSubnet(subnet, ips)
		} else {
			ips = ofInterface(ips)
		}
		if got := fmt.Sprint(ips); got != c.want {
			t.Errorf("--bind %s with %s: got %s, want %s", c.bind, c.has, got, c.want)
		}
	}
}
