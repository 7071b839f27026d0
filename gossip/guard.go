package gossip

import (
	"context"
	"net"
)

// Guard decides which connections and packets come from agents of this cluster. Its
// methods are called from any goroutine.
type Guard interface {
	// Dial connects to the agent at addr with the given function, and authenticates.
	Dial(ctx context.Context, addr string, dial func(context.Context, string) (net.Conn, error)) (net.Conn, error)
	// Accept authenticates an incoming connection. The caller has set a deadline, and uses the
	// result instead of conn. After an error, conn is closed.
	Accept(conn net.Conn) (net.Conn, error)
	// Seal encrypts a packet for all agents that have a key in common with this agent,
	// and Unseal decrypts one. If agents without a key are accepted, Unseal also takes
	// packets that are not sealed.
	Seal(packet []byte) []byte
	Unseal(packet []byte) ([]byte, error)
	// Sealed returns how many bytes Seal adds at most. It never changes.
	Sealed() int
	// Keys returns the ids of this agent's keys: at most 4, with 8 hex digits each.
	Keys() []string
	// Changed returns a channel that is closed when the result of Keys changes.
	Changed() <-chan struct{}
}

// noGuard accepts everybody and encrypts nothing.
type noGuard struct{}

func (noGuard) Dial(ctx context.Context, addr string, dial func(context.Context, string) (net.Conn, error)) (net.Conn, error) {
	return dial(ctx, addr)
}
func (noGuard) Accept(conn net.Conn) (net.Conn, error) { return conn, nil }
func (noGuard) Seal(packet []byte) []byte              { return packet }
func (noGuard) Unseal(packet []byte) ([]byte, error)   { return packet, nil }
func (noGuard) Sealed() int                            { return 0 }
func (noGuard) Keys() []string                         { return nil }
func (noGuard) Changed() <-chan struct{}               { return nil }
