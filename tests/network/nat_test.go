//go:build linux

package network

import "testing"

const innerAddress = "192.168.0.2"

// hostBehindNAT adds a host whose router has the address 10.77.0.N, and forwards all ports to it. The
// router has no hairpin, so the host cannot reach itself at that address.
func (l *lab) hostBehindNAT(n int) *host {
	router, h := l.host(n), l.unconnectedHost("inner")
	h.address = router.address
	router.sh(`ip link add inside up type veth peer name eth0 netns %s
		ip address add 192.168.0.1/24 dev inside
		echo 1 > /proc/sys/net/ipv4/ip_forward
		nft 'table ip nat {
			chain inward { type nat hook prerouting priority -100; iifname eth0 dnat to %s; }
			chain outward { type nat hook postrouting priority 100; oifname eth0 masquerade; }
			chain local { type filter hook input priority 0; policy drop; }
		}'`, h.pid, innerAddress)
	h.sh("ip address add %s/24 dev eth0; ip link set eth0 up; ip route add default via 192.168.0.1", innerAddress)
	return h
}

func TestVoterBehindNAT(t *testing.T) {
	l := newLab(t)
	other, _ := l.twoOfThree()
	h := l.hostBehindNAT(1)
	h.start("--expect=3", "--bind", innerAddress, "--advertise", h.address, "--join", h.address+","+other.address)
	h.leadsAndFollows(other)
}

func TestOnlyVoterNeedsNoNetwork(t *testing.T) {
	h := newLab(t).host(1)
	h.sh("nft 'table inet wall { chain inward { type filter hook input priority 0; policy drop; }; }'")
	h.start("--expect=1", "--bind=0.0.0.0", "--advertise", h.address)
	h.grants()
	h.isHealthy()
}
