// Package shortage recognizes a connection that has failed because of this host alone. Such an error says nothing
// about the network, the address or the other host. The package starts no goroutine.
package shortage

import (
	"errors"
	"net"
	"slices"
	"syscall"
)

var errnos = []syscall.Errno{syscall.EMFILE, syscall.ENFILE, syscall.ENOMEM, syscall.ENOBUFS, syscall.EADDRNOTAVAIL}

// Is reports whether this host lacks what a connection needs: a descriptor, memory, or a local port or address.
func Is(err error) bool {
	errno, ok := errors.AsType[syscall.Errno](err)
	return ok && slices.Contains(errnos, errno) && !(errno == syscall.EADDRNOTAVAIL && lacksIPv6(err))
}

// lacksIPv6 reports whether a dial went to an IPv6 address for which this host has no source address. The kernel gives
// the same error as for a lack of ports, but the host may still reach every agent over IPv4.
func lacksIPv6(err error) bool {
	dial, ok := errors.AsType[*net.OpError](err)
	if !ok {
		return false
	}
	to, ok := dial.Addr.(*net.TCPAddr)
	if !ok || to.IP.To4() != nil {
		return false
	}
	probe, err := net.DialUDP("udp6", nil, (*net.UDPAddr)(to)) // it sends nothing, and needs no TCP port
	if err == nil {
		_ = probe.Close()
	}
	return errors.Is(err, syscall.EADDRNOTAVAIL)
}
