package gossip

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"syscall"
	"time"

	metrics "github.com/hashicorp/go-metrics/compat"
	"github.com/hashicorp/memberlist"

	"github.com/raftlock/raftlock/internal/mtu"
	"github.com/raftlock/raftlock/internal/telemetry/key"
)

// memberlist's NetTransport is not used, because it allocates 64 KiB for each packet. That would be
// the largest source of garbage in an idle agent.

const (
	// bindTries is how many random ports are tried. The port must be free for both UDP and TCP.
	bindTries = 10
	// packetBytesMax is the size of the largest UDP packet.
	packetBytesMax = 64 << 10
	// receiveBuffer is the size that is requested for the UDP socket's buffer, as in memberlist.
	receiveBuffer = 2 << 20
	// errorPause is the delay after a socket error, such as running out of file descriptors.
	errorPause = 100 * time.Millisecond
)

// sockets are the UDP and the TCP socket of the gossip port.
type sockets struct {
	udp *net.UDPConn
	tcp net.Listener
}

// listen opens the gossip port. Port 0 takes any free port.
func listen(bind netip.Addr, port int) (s sockets, err error) {
	for range bindTries {
		if s, err = listenOnce(bind, port); err == nil {
			return s, nil
		}
		if port != 0 {
			break
		}
	}
	return s, fmt.Errorf("%w on %s port %d (--gossip-port, UDP and TCP): %w%s", ErrListen, bind, port, err, listenAdvice(err))
}

// listenAdvice returns the cure to append to an error of listenOnce, or "". Other agents expect the same port on every
// host, so another port is no cure.
func listenAdvice(err error) string {
	switch {
	case errors.Is(err, syscall.EADDRINUSE):
		return ": free the port; ss -tulnp shows which program has it"
	case errors.Is(err, syscall.EADDRNOTAVAIL):
		return ": set --bind to an address of this host"
	}
	return ""
}

func listenOnce(bind netip.Addr, port int) (s sockets, err error) {
	if s.tcp, err = mtu.Listen(net.ListenConfig{}, (&net.TCPAddr{IP: bind.AsSlice(), Port: port}).String()); err != nil {
		return sockets{}, err
	}
	if s.udp, err = net.ListenUDP("udp", &net.UDPAddr{IP: bind.AsSlice(), Port: s.port()}); err != nil {
		return sockets{}, errors.Join(err, s.tcp.Close())
	}
	_ = s.udp.SetReadBuffer(receiveBuffer) // a smaller buffer only loses packets sooner
	return s, nil
}

func (s sockets) port() int { return s.tcp.Addr().(*net.TCPAddr).Port }

func (s sockets) close() error { return errors.Join(s.tcp.Close(), s.udp.Close()) }

// send sends one packet to an ip:port.
func (s sockets) send(packet []byte, address string) error {
	to, err := netip.ParseAddrPort(address)
	if err == nil {
		_, err = s.udp.WriteToUDPAddrPort(packet, to)
	}
	return err
}

// readPackets calls got for each packet, until the sockets are closed.
func (s sockets) readPackets(log *slog.Logger, got func(*memberlist.Packet)) {
	buffer := make([]byte, packetBytesMax)
	read := func() error {
		n, from, err := s.udp.ReadFrom(buffer)
		if n > 0 {
			metrics.IncrCounter([]string{"memberlist", "udp", "received"}, float32(n)) // as NetTransport does
			got(&memberlist.Packet{Buf: bytes.Clone(buffer[:n]), From: from, Timestamp: time.Now()})
		}
		return err
	}
	for retry(log, read) == nil {
	}
}

// acceptStream returns the next connection. It fails only when the sockets are closed.
func (s sockets) acceptStream(log *slog.Logger) (c net.Conn, err error) {
	err = retry(log, func() error {
		c, err = s.tcp.Accept()
		return err
	})
	return c, err
}

// retry repeats read until it succeeds or returns net.ErrClosed. It logs the first other error.
func retry(log *slog.Logger, read func() error) error {
	for first := true; ; first = false {
		err := read()
		if err == nil || errors.Is(err, net.ErrClosed) {
			return err
		}
		if first {
			log.Warn("cannot read from the gossip port: retrying", slog.Any(key.Error, err))
		}
		time.Sleep(errorPause)
	}
}
