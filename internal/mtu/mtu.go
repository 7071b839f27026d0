//go:build unix

// Package mtu keeps the packets between agents within 1,280 bytes, which every IPv6 path must carry.
//
// A tunnel may drop larger packets and send no ICMP. A connection then hangs at its first large
// message, and no new one can be made, because the first message of TLS is large too.
package mtu

import (
	"context"
	"net"
	"syscall"
)

const (
	packetBytes = 1280
	ipv6Header  = 40
	tcpHeader   = 20 // the kernel subtracts TCP's options itself
	udpHeader   = 8

	segmentBytes = packetBytes - ipv6Header - tcpHeader
	// DatagramBytes is the most that one UDP packet may carry.
	DatagramBytes = packetBytes - ipv6Header - udpHeader
)

// Dial makes a TCP connection with small segments. TCP announces the limit to the other end, so it
// holds in both directions.
func Dial(ctx context.Context, d net.Dialer, address string) (net.Conn, error) {
	d.Control = limitSegments
	return d.DialContext(ctx, "tcp", address)
}

// Listen opens a TCP port whose connections have small segments, even if the other end does not ask for that.
func Listen(c net.ListenConfig, address string) (net.Listener, error) {
	c.Control = limitSegments
	c.SetMultipathTCP(false) // Go's default for listeners, on which most kernels refuse the limit
	return c.Listen(context.Background(), "tcp", address)
}

// limitSegments ignores a refusal, as by a sandbox: most paths work without the limit.
func limitSegments(_, _ string, c syscall.RawConn) error {
	return c.Control(func(fd uintptr) {
		_ = syscall.SetsockoptInt(int(fd), syscall.IPPROTO_TCP, syscall.TCP_MAXSEG, segmentBytes)
	})
}
