package sim

import (
	"context"
	"fmt"
	"slices"

	"github.com/hashicorp/raft"
	"google.golang.org/protobuf/proto"

	"github.com/raftlock/raftlock/agent/cluster/tenants"
	"github.com/raftlock/raftlock/agent/link"
	"github.com/raftlock/raftlock/agent/link/linkpb"
	"github.com/raftlock/raftlock/agent/local/tenant"
)

// This file has the sidecars of an honest tenant, whose applications use the same locks as all others.

const (
	honestTenant = "team"
	honestToken  = "the token of the team"
	// lyingTenant sends wrong frames. It has no applications, so some checkers leave it out.
	lyingTenant = "liar"
)

// honestEntry returns the honest tenant's line in the tenants file.
func honestEntry(requestsPerSecond int) string {
	return fmt.Sprintf("  %s: {tokens: [%q], locks: [lock, burst, %s, %s, %s], confirm-first-prefix: lock, quotas: {requests-per-second: %d}}\n",
		honestTenant, tenants.Hash(honestToken), keptLock, mixedPrefix, sharedLock, requestsPerSecond)
}

func (c *Cluster) addSidecar(name string) *Member {
	m := c.addMember(name)
	m.name = honestTenant + "/" + name
	return m
}

// Sidecar is like Agent, for a tenant's sidecar.
func (m *Member) Sidecar() *tenant.Sidecar {
	s, _ := m.local().(*tenant.Sidecar)
	return s
}

// everybody returns the members whose hosts are not lost, and the tenant's sidecars.
func (c *Cluster) everybody() []*Member { return slices.Concat(c.present(), c.Sidecars) }

// startSidecar builds the sidecar of the host's current incarnation and runs it.
func (m *Member) startSidecar() {
	h, c := m.Host, m.c
	var join []string
	for _, server := range c.Members() {
		join = append(join, server.Host.Addr())
	}
	ctx, logIn := h.Context(), h.network().logIn
	if c.cfg.TCP {
		logIn = h.network().logInAfterHandshakes
	}
	cfg := tenant.Config{
		Name: h.Name, Join: join, Token: func() (string, error) { return honestToken, nil }, Dial: logIn,
		Prefix: new(""), Store: dataDir{h.Disk.KV()}, Clock: h.Clock(), Log: c.logger(h), Gone: m.gone,
		Rand: randReader{c.W.Rand(fmt.Sprintf("agent/%s/%d", h.Name, h.Incarnation()))},
	}
	if c.cfg.Sidecar != nil {
		c.cfg.Sidecar(&cfg)
	}
	s, err := tenant.New(cfg)
	if err != nil {
		m.supervise(ctx, err)
		return
	}
	m.run(ctx, s)
}

// logIn is like link.DialTenant. The tenants' port has the same address as the peer port.
func (n *network) logIn(ctx context.Context, addr string, login *linkpb.Login) (link.UpConn, *linkpb.Welcome, error) {
	return n.dial(ctx, addr, true, func(d *dial, server *incarnation, answer chan<- raft.RPCResponse) bool {
		handler, serves := n.w.handlerOf(server).(link.TenantHandler)
		if !serves {
			return false
		}
		n.connect(d, addr, server, func(up *end, down *conn[*linkpb.Down, *linkpb.Up]) {
			conn := &tenantConn{conn: down, heard: overheardLink{DownConn: down, inc: server}}
			handler.ServeTenant(server.ctx, clone(login), func(w *linkpb.Welcome) error {
				conn.heard.term = w.GetTerm()
				answer <- raft.RPCResponse{Response: welcomed{welcome: clone(w), end: up}}
				return nil
			}, conn)
		})
		return true
	})
}

func (n *network) logInAfterHandshakes(ctx context.Context, addr string, login *linkpb.Login) (link.UpConn, *linkpb.Welcome, error) {
	if err := n.inc.handshakes(ctx, addr); err != nil {
		return nil, nil, err
	}
	return n.logIn(ctx, addr, login)
}

// tenantConn is the leader's end of a tenant's link. It implements link.TenantConn.
type tenantConn struct {
	*conn[*linkpb.Down, *linkpb.Up]
	heard overheardLink
	next  []*link.Up // what NextBytes has received
}

func (c *tenantConn) Send(frames []*link.Down) error { return c.heard.Send(frames) }

func (c *tenantConn) NextBytes() (size int, err error) {
	if c.next == nil {
		c.next, err = c.heard.Recv()
	}
	return proto.Size(&linkpb.UpBatch{Frames: c.next}), err
}

func (c *tenantConn) Recv() ([]*link.Up, error) {
	_, err := c.NextBytes()
	frames := c.next
	c.next = nil
	return frames, err
}
