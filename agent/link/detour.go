package link

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"strings"
)

// detourMark separates the two addresses of a detour. No address contains a space.
const detourMark = " through "

// Detour returns what to give Ask or Dial as the address, to reach the agent at addr through the one at relay.
func Detour(addr, relay string) string { return addr + detourMark + relay }

// SplitDetour is the inverse of Detour. For an ordinary address, relay is empty.
func SplitDetour(path string) (addr, relay string) {
	addr, relay, _ = strings.Cut(path, detourMark)
	return addr, relay
}

// IsDetour reports whether Detour has made this address.
func IsDetour(path string) bool { return strings.Contains(path, detourMark) }

// WithDetours is like secure(connect), but also dials what Detour returns. Such a connection is secured
// twice: with the relay, and inside that with the agent at the far end.
func WithDetours(connect DialFunc, secure func(DialFunc) DialFunc) DialFunc {
	direct := secure(connect)
	return func(ctx context.Context, path string) (net.Conn, error) {
		addr, relay := SplitDetour(path)
		if relay == "" {
			return direct(ctx, addr)
		}
		ctx, cancel := context.WithTimeout(ctx, redial.MinConnectTimeout) // gRPC would allow the whole backoff
		defer cancel()
		return secure(func(ctx context.Context, addr string) (net.Conn, error) {
			return dialThrough(ctx, direct, relay, addr)
		})(ctx, addr)
	}
}

// dialThrough returns a connection to relay, once that has connected it to addr.
func dialThrough(ctx context.Context, dial DialFunc, relay, addr string) (net.Conn, error) {
	if len(addr) > math.MaxUint8 {
		return nil, fmt.Errorf("%w: the address has %d bytes, and at most %d can be relayed", ErrInvalid, len(addr), math.MaxUint8)
	}
	conn, err := dial(ctx, relay)
	if err != nil {
		return nil, err
	}
	stop := context.AfterFunc(ctx, func() { _ = conn.Close() })
	answer := make([]byte, len(relayProtocol))
	if _, err = conn.Write(preamble(relayProtocol, addr)); err == nil {
		_, err = io.ReadFull(conn, answer)
	}
	if !stop() || Protocol(answer) != relayProtocol {
		_ = conn.Close()
		return nil, errors.Join(fmt.Errorf("%s does not relay to %s", relay, addr), ctx.Err(), err)
	}
	return conn, nil
}
