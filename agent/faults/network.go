package faults

import (
	"context"
	"net"
	"sync"

	"github.com/raftlock/raftlock/link"
	"github.com/raftlock/raftlock/link/linkpb"
)

// Network is a link.Network that can hold back what the agent sends to its leader, as TCP does
// during a partition. The leader's notices still arrive, so a test can take a lock away during an
// outage without waiting for its lease.
type Network struct {
	link.Network

	mu   sync.Mutex
	back chan struct{} // closed by reconnect; nil while connected
}

func (n *Network) disconnect() {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.back == nil {
		n.back = make(chan struct{})
	}
}

func (n *Network) reconnect() {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.back != nil {
		close(n.back)
		n.back = nil
	}
}

// Dial implements link.Network.
func (n *Network) Dial(ctx context.Context, addr string, hello *linkpb.Hello) (link.UpConn, *linkpb.Welcome, error) {
	up, welcome, err := n.Network.Dial(ctx, addr, hello)
	if err != nil {
		return nil, welcome, err
	}
	closed := make(chan struct{})
	return &conn{UpConn: up, network: n, closed: closed, markClosed: sync.OnceFunc(func() { close(closed) })}, welcome, nil
}

type conn struct {
	link.UpConn
	network    *Network
	closed     <-chan struct{}
	markClosed func()
}

func (c *conn) Send(frames []*link.Up) error {
	c.network.mu.Lock()
	back := c.network.back
	c.network.mu.Unlock()
	if back != nil {
		select {
		case <-back:
		case <-c.closed:
			return net.ErrClosed
		}
	}
	return c.UpConn.Send(frames)
}

func (c *conn) Close() {
	c.markClosed()
	c.UpConn.Close()
}
