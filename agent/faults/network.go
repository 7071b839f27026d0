package faults

import (
	"context"
	"net"
	"sync"

	"github.com/raftlock/raftlock/agent/link"
	"github.com/raftlock/raftlock/agent/link/linkpb"
)

// Network is a link.Network that can hold back the frames between the agent and its leader, as TCP
// does during a partition.
type Network struct {
	link.Network
	up, down gate
}

// gate lets frames pass in one direction. Its zero value is open.
type gate struct {
	mu     sync.Mutex
	opened chan struct{} // closed by open; nil while the gate is open
}

func (g *gate) shut() {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.opened == nil {
		g.opened = make(chan struct{})
	}
}

func (g *gate) open() {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.opened != nil {
		close(g.opened)
		g.opened = nil
	}
}

// pass waits until the gate is open. It fails if the link is closed first.
func (g *gate) pass(closed <-chan struct{}) error {
	g.mu.Lock()
	opened := g.opened
	g.mu.Unlock()
	if opened == nil {
		return nil
	}
	select {
	case <-opened:
		return nil
	case <-closed:
		return net.ErrClosed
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
	if err := c.network.up.pass(c.closed); err != nil {
		return err
	}
	return c.UpConn.Send(frames)
}

func (c *conn) Recv() ([]*link.Down, error) {
	frames, err := c.UpConn.Recv()
	if err == nil {
		err = c.network.down.pass(c.closed)
	}
	if err != nil {
		return nil, err
	}
	return frames, nil
}

func (c *conn) Close() {
	c.markClosed()
	c.UpConn.Close()
}
