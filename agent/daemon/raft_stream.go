package daemon

import (
	"context"
	"net"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftlock/raftlock/agent/link"
)

// raftStopGrace is how long a stopping agent waits for Raft's unanswered messages. The library would wait
// for their timeout, and the applications' leases would run out while their socket is closed.
const raftStopGrace = 250 * time.Millisecond

// raftStream is one of Raft's protocols on the peer port.
type raftStream struct {
	net.Listener
	protocol link.Protocol
	addr     string
	dial     link.DialFunc
	// life ends all dials and outgoing connections. It is a field because the library passes no context.
	life context.Context
}

// Addr returns this server's advertised address, which Raft sends to its peers.
func (r *raftStream) Addr() net.Addr { return advertised(r.addr) }

func (r *raftStream) Dial(server raft.ServerID, addr string, timeout time.Duration) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(r.life, timeout)
	defer cancel()
	conn, err := link.DialRaft(ctx, r.dial, r.protocol, addr, string(server))
	if err != nil {
		return nil, err
	}
	return &raftConn{Conn: conn, release: context.AfterFunc(r.life, func() { _ = conn.Close() })}, nil
}

// raftConn is an outgoing connection that ends with its stream's life.
type raftConn struct {
	net.Conn
	release func() bool
}

func (c *raftConn) Close() error {
	c.release()
	return c.Conn.Close()
}

type advertised string

func (advertised) Network() string  { return "tcp" }
func (a advertised) String() string { return string(a) }
