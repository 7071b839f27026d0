package link

import (
	"context"
	"fmt"
	"net"
	"sync"
	"time"

	"github.com/raftlock/raftlock/agent/link/linkpb"
	"github.com/raftlock/raftlock/internal/handshakelimit"
)

// LoginTimeout is how long the TLS handshake and the login may take. It is long, because after an election all
// sidecars connect at once.
const LoginTimeout = time.Minute

// TenantHandler serves the connections of the tenants' port. The agent implements it.
type TenantHandler interface {
	// ServeTenant answers a login by calling welcome once. If that has no refusal, it then serves conn
	// until the link ends. The login's hello is well-formed; nothing else is checked. When ctx ends,
	// the caller closes conn.
	ServeTenant(ctx context.Context, login *linkpb.Login, welcome func(*linkpb.Welcome) error, conn TenantConn)
}

// TenantConn is the leader's end of a tenant's link. For a ping, Recv returns no frames.
type TenantConn interface {
	DownConn
	// NextBytes waits for the batch that Recv will return next, and returns its size without decoding it.
	NextBytes() (int, error)
}

// RemoteAddress returns where a connection of ServeTenants comes from, and "" for any other.
func RemoteAddress(conn TenantConn) string {
	if c, ok := conn.(tenantDownConn); ok {
		return c.conn.RemoteAddr().String()
	}
	return ""
}

// ServeTenants serves the tenants' port until ctx ends or the listener fails. If ctx ended, it
// returns nil. It closes the listener and all connections, and waits for every call of handler.
//
// secure wraps each connection. It must leave the handshake to the first Read, and the Close of its result must not
// block. A connection holds a slot of gate until its Welcome.
func ServeTenants(ctx context.Context, listener net.Listener, gate *handshakelimit.Gate, secure func(net.Conn) net.Conn,
	handler TenantHandler,
) error {
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()
	running.Go(func() {
		<-ctx.Done()
		_ = listener.Close()
	})
	next := func() (net.Conn, error) { return accept(ctx, listener) }
	err := gate.Admit(ctx, next, func(h *handshakelimit.Handshake) {
		running.Go(func() { serveTenant(ctx, secure(h), sync.OnceFunc(h.Done), handler) })
	})
	if ctx.Err() != nil {
		return nil
	}
	return fmt.Errorf("accept a connection on the tenants' port: %w", err)
}

// serveTenant calls decided when the login has ended, and again when the connection ends.
func serveTenant(ctx context.Context, conn net.Conn, decided func(), handler TenantHandler) {
	c := tenantDownConn{newMessageConn(conn)}
	defer decided()
	defer c.Close()
	defer context.AfterFunc(ctx, c.Close)()
	_ = conn.SetWriteDeadline(time.Now().Add(LoginTimeout)) // the handshake writes
	login := new(linkpb.Login)
	if err := c.read(login, loginBytesMax, LoginTimeout); err != nil || checkHello(login.Hello) != nil {
		return
	}
	handler.ServeTenant(ctx, login, func(w *linkpb.Welcome) error {
		decided()
		return c.write(&linkpb.DownBatch{Welcome: w})
	}, c)
}

// DialTenant opens a link to the tenants' port at addr. dial secures the connection, whose Close
// must not block. ctx limits only the opening. If the server refuses, DialTenant returns its Welcome
// and an error that wraps ErrRefused.
func DialTenant(ctx context.Context, dial DialFunc, addr string, login *linkpb.Login) (UpConn, *linkpb.Welcome, error) {
	if err := checkHello(login.Hello); err != nil {
		return nil, nil, fmt.Errorf("link to %s: %w", addr, err)
	}
	ctx, cancel := context.WithTimeout(ctx, LoginTimeout)
	defer cancel()
	conn, err := dial(ctx, addr)
	if err != nil {
		return nil, nil, fmt.Errorf("link to %s: %w", addr, err)
	}
	c := newMessageConn(conn)
	opening := context.AfterFunc(ctx, func() { _ = c.end(context.Cause(ctx)) })
	welcome, err := logIn(c, login)
	if !opening() && err == nil {
		err = context.Cause(ctx)
	}
	if err != nil {
		c.Close()
		return nil, welcome, fmt.Errorf("link to %s: %w", addr, err)
	}
	u := &tenantUpConn{messageConn: c, heard: make(chan struct{}, 1)}
	u.idle = time.AfterFunc(pingAfter, u.ping)
	u.idle.Reset(pingAfter) // orders the assignment before the first ping
	return u, welcome, nil
}

func logIn(c *messageConn, login *linkpb.Login) (*linkpb.Welcome, error) {
	if err := c.write(login); err != nil {
		return nil, err
	}
	first := new(linkpb.DownBatch)
	if err := c.read(first, MessageBytesMax, LoginTimeout); err != nil {
		return nil, err
	}
	return checkWelcome(first, login.Hello)
}
