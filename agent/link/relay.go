package link

import (
	"context"
	"io"
	"net"
	"sync"
	"time"
)

// relayProtocol asks an agent to copy this connection's bytes to and from another agent, whose address
// follows. It answers with the same four bytes once it has connected, or else closes the connection.
const relayProtocol Protocol = "rly\x01"

const (
	// relayedMax limits the connections that one agent relays. An agent on a detour needs one for its
	// link, and at times one for questions.
	relayedMax = 1024
	// relayBufferBytes is the memory for each direction of a relayed connection.
	relayBufferBytes = 8 << 10
	// relayIdleMax is how long either direction may carry nothing. Live ends exchange pings more often.
	relayIdleMax = 2 * (pingAfter + pingTimeout)
)

// relay is the middle of other agents' detours.
type relay struct {
	allows  func(addr string) bool
	connect DialFunc
	slots   chan struct{}
}

// Relay makes the Mux relay authenticated connections to the addresses that allows accepts. connect must
// not secure its connections, because the two ends do. Call Relay before Run, if at all.
func (m *Mux) Relay(allows func(addr string) bool, connect DialFunc) {
	m.relay = &relay{allows, connect, make(chan struct{}, relayedMax)}
}

// serve relays a connection until it ends at either side, or until ctx ends. Then it closes it.
func (r *relay) serve(ctx context.Context, conn net.Conn) {
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	select {
	case r.slots <- struct{}{}:
		defer func() { <-r.slots }()
	default:
		return
	}
	_ = conn.SetDeadline(time.Now().Add(helloTimeout))
	addr, err := readName(conn)
	if err != nil || !r.allows(addr) {
		return
	}
	onward, err := r.connect(ctx, addr)
	if err != nil {
		return
	}
	defer onward.Close()
	defer context.AfterFunc(ctx, func() { _ = onward.Close() })()
	if _, err := io.WriteString(conn, string(relayProtocol)); err != nil {
		return
	}
	var back sync.WaitGroup
	back.Go(func() { copyUntilIdle(conn, onward) })
	copyUntilIdle(onward, conn)
	back.Wait()
}

// copyUntilIdle copies one direction. At its end it closes to, which ends the other direction.
func copyUntilIdle(to, from net.Conn) {
	defer to.Close()
	for buffer := make([]byte, relayBufferBytes); ; {
		deadline := time.Now().Add(relayIdleMax)
		_, _ = from.SetReadDeadline(deadline), to.SetWriteDeadline(deadline)
		n, readErr := from.Read(buffer)
		if _, err := to.Write(buffer[:n]); err != nil || readErr != nil {
			return
		}
	}
}
