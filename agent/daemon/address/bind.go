package address

import (
	"cmp"
	"errors"
	"net"
	"net/netip"
	"slices"
	"strings"

	"github.com/raftlock/raftlock/internal/typed"
)

// ErrNoMatch means that the interface or subnet of --bind has no address on this host. It may get one later.
var ErrNoMatch = errors.New("matches no address of this host")

// Settings are the options that say where an agent listens.
type Settings struct {
	// Bind is an IP address, an interface or a subnet. Advertise is an IP address, or "" for that of Bind.
	Bind, Advertise string
	// DataDir has the addresses of earlier starts.
	DataDir string
	// Join has the agents that this one must be able to work with.
	Join []string
}

// followsHost reports whether Bind names an interface or a subnet.
func (s Settings) followsHost() bool {
	_, err := netip.ParseAddr(s.Bind)
	return err != nil
}

// addresses returns the address on which the agent listens, and the one that it tells other agents.
// One that cannot be determined is the zero value.
func (s Settings) addresses() (bind, advertised netip.Addr) {
	bind, _ = s.Resolve()
	advertised, _ = netip.ParseAddr(s.Advertise)
	return bind, cmp.Or(advertised, bind)
}

// Resolve returns the address that Bind stands for now.
func (s Settings) Resolve() (netip.Addr, error) {
	candidates, err := candidatesFor(s.Bind)
	if err != nil {
		return netip.Addr{}, err
	}
	return s.chooseAmong(candidates)
}

// chooseAmong prefers the agent's former address if that has returned in time, and then the one of the last start.
func (s Settings) chooseAmong(candidates []netip.Addr) (netip.Addr, error) {
	if len(candidates) > 1 {
		if former, _ := s.formerAddress(); isUsable(former, candidates) {
			return former, nil
		}
		if last := s.storedAddress(addressFile); slices.Contains(candidates, last) {
			return last, nil
		}
	}
	return onlyAddress(s.Bind, candidates)
}

// isUsable reports whether ip is among the candidates, and the agent can listen on it.
func isUsable(ip netip.Addr, candidates []netip.Addr) bool {
	return slices.Contains(candidates, ip) && !hostLacks(ip)
}

// candidatesFor returns the addresses that match an IP address, a subnet or the name of an interface.
func candidatesFor(bind string) ([]netip.Addr, error) {
	if ip, err := netip.ParseAddr(bind); err == nil {
		return []netip.Addr{ip}, refuseLinkLocal(bind, ip)
	}
	if subnet, err := netip.ParsePrefix(bind); err == nil {
		all, err := net.InterfaceAddrs()
		if err != nil {
			return nil, typed.Flagf("--bind", "%s: list this host's addresses: %w", bind, err)
		}
		return inSubnet(subnet, ipsOf(all)), refuseLinkLocal(bind, subnet.Addr())
	}
	device, err := net.InterfaceByName(bind)
	if err != nil {
		return nil, typed.Flagf("--bind", "%q is not an IP address, a subnet or an interface: give an address without a port, "+
			"a subnet such as 10.0.0.0/16, or one of this host's interfaces (%s)", bind, interfaceNames())
	}
	own, err := device.Addrs()
	if err != nil {
		return nil, typed.Flagf("--bind", "%s: list the interface's addresses: %w", bind, err)
	}
	return ofInterface(ipsOf(own)), nil
}

// interfacesNamedMax is how many interfaces an error lists.
const interfacesNamedMax = 8

func interfaceNames() string {
	all, err := net.Interfaces()
	if err != nil {
		return err.Error()
	}
	var names []string
	for _, device := range all {
		names = append(names, device.Name)
	}
	if len(names) > interfacesNamedMax {
		names = append(names[:interfacesNamedMax], "...")
	}
	return strings.Join(names, ", ")
}

// refuseLinkLocal refuses IPv6 link-local addresses. They work only with a zone, which means nothing on other hosts.
func refuseLinkLocal(bind string, ip netip.Addr) error {
	if ip.Unmap().Is6() && ip.IsLinkLocalUnicast() {
		return typed.Flagf("--bind", "%s is link-local: for IPv6, give a global or unique local address", bind)
	}
	return nil
}

// inSubnet returns the candidates for a subnet. Loopback and link-local addresses count only in a subnet of
// their own kind, so 0.0.0.0/0 stands for a host's only ordinary address.
func inSubnet(subnet netip.Prefix, ips []netip.Addr) []netip.Addr {
	return slices.DeleteFunc(ips, func(ip netip.Addr) bool {
		return !subnet.Contains(ip) || ip.IsLoopback() != subnet.Addr().IsLoopback() || ip.IsLinkLocalUnicast() != subnet.Addr().IsLinkLocalUnicast()
	})
}

// ofInterface returns the candidates among an interface's addresses. IPv6 and link-local ones do not count,
// because an interface often has those while it still waits for DHCP.
func ofInterface(ips []netip.Addr) []netip.Addr {
	return slices.DeleteFunc(ips, func(ip netip.Addr) bool { return ip.Is6() || ip.IsLinkLocalUnicast() })
}

// onlyAddress refuses to choose among several candidates. One of them may be a floating address, or one
// that the other hosts cannot reach.
func onlyAddress(bind string, candidates []netip.Addr) (netip.Addr, error) {
	switch len(candidates) {
	case 0:
		if !strings.Contains(bind, "/") {
			return netip.Addr{}, typed.Flagf("--bind", "%s %w (an interface stands for its IPv4 address; for IPv6, give a subnet)", bind, ErrNoMatch)
		}
		return netip.Addr{}, typed.Flagf("--bind", "%s %w", bind, ErrNoMatch)
	case 1:
		return candidates[0], nil
	}
	return netip.Addr{}, typed.Flagf("--bind", "%s is ambiguous, because it matches the addresses %v: give one of them, or an interface or subnet that has only one", bind, candidates)
}

// ipsOf returns each IP address once, in ascending order.
func ipsOf(addresses []net.Addr) (ips []netip.Addr) {
	for _, a := range addresses {
		if prefix, err := netip.ParsePrefix(a.String()); err == nil {
			ips = append(ips, prefix.Addr())
		}
	}
	slices.SortFunc(ips, netip.Addr.Compare)
	return slices.Compact(ips)
}
