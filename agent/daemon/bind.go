package daemon

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
)

// errNoAddress means that the interface or subnet of --bind has no address on this host. It may get one later.
var errNoAddress = errors.New("matches no address of this host")

// interfacesNamedMax is how many interfaces an error lists.
const interfacesNamedMax = 8

// resolveBind returns the address that a value of --bind stands for now. The value is an IP address, a
// subnet or the name of an interface.
func resolveBind(bind string) (netip.Addr, error) {
	if ip, err := netip.ParseAddr(bind); err == nil {
		return ip, refuseLinkLocal(bind, ip)
	}
	if subnet, err := netip.ParsePrefix(bind); err == nil {
		if err := refuseLinkLocal(bind, subnet.Addr()); err != nil {
			return netip.Addr{}, err
		}
		all, err := net.InterfaceAddrs()
		if err != nil {
			return netip.Addr{}, fmt.Errorf("--bind %s: list this host's addresses: %w", bind, err)
		}
		return onlyAddress(bind, inSubnet(subnet, ipsOf(all)))
	}
	device, err := net.InterfaceByName(bind)
	if err != nil {
		return netip.Addr{}, fmt.Errorf("--bind %q is not an IP address, a subnet or an interface: give an address without a port, "+
			"a subnet such as 10.0.0.0/16, or one of this host's interfaces (%s)", bind, interfaceNames())
	}
	own, err := device.Addrs()
	if err != nil {
		return netip.Addr{}, fmt.Errorf("--bind %s: list the interface's addresses: %w", bind, err)
	}
	return onlyAddress(bind, ofInterface(ipsOf(own)))
}

// refuseLinkLocal refuses IPv6 link-local addresses. They work only with a zone, which means nothing on other hosts.
func refuseLinkLocal(bind string, ip netip.Addr) error {
	if ip.Unmap().Is6() && ip.IsLinkLocalUnicast() {
		return fmt.Errorf("--bind %s is link-local: for IPv6, give a global or unique local address", bind)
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

// ofInterface returns the candidates among an interface's addresses: those of IPv4 or, if it has none,
// those of IPv6. Link-local ones do not count, because a host gives them to itself while it waits for DHCP.
func ofInterface(ips []netip.Addr) []netip.Addr {
	ips = slices.DeleteFunc(ips, netip.Addr.IsLinkLocalUnicast)
	if slices.ContainsFunc(ips, netip.Addr.Is4) {
		return slices.DeleteFunc(ips, netip.Addr.Is6)
	}
	return ips
}

// onlyAddress refuses to choose among several candidates. One of them may be a floating address, or one
// that the other hosts cannot reach.
func onlyAddress(bind string, candidates []netip.Addr) (netip.Addr, error) {
	switch len(candidates) {
	case 0:
		return netip.Addr{}, fmt.Errorf("--bind %s %w", bind, errNoAddress)
	case 1:
		return candidates[0], nil
	}
	return netip.Addr{}, fmt.Errorf("--bind %s is ambiguous, because it matches the addresses %v: give one of them, or an interface or subnet that has only one", bind, candidates)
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
