package leader

import (
	"cmp"
	"context"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/raftlock/raftlock/agent/cluster/tenants"
	"github.com/raftlock/raftlock/consensus"
	"github.com/raftlock/raftlock/fsm"
	"github.com/raftlock/raftlock/fsm/command"
	"github.com/raftlock/raftlock/link"
	"github.com/raftlock/raftlock/link/linkpb"
)

// ServeTenant serves the link of a tenant's sidecar until it ends, or refuses it. It completes w, and
// passes it to welcome once.
//
// The caller has checked the token, the versions, the cluster id, and that the incarnation is derived
// from the login's secret. It ends ctx when the login is no longer valid.
func (l *Leader) ServeTenant(ctx context.Context, login tenants.Login, hello *linkpb.Hello, w *linkpb.Welcome, welcome func(*linkpb.Welcome) error, conn link.TenantConn) {
	defer conn.Close()
	if w.Tenant == nil {
		w.Tenant = &linkpb.TenantWelcome{}
	}
	pod := cmp.Or(login.Pod, hello.Agent)
	g := &guard{login: login, agent: login.Tenant.Name + "/" + pod}
	out := &meteredConn{DownConn: conn}
	// The rest of the hello would make the sidecar a candidate for Raft.
	d := l.newDownlink(&linkpb.Hello{Agent: g.agent, Incarnation: hello.Incarnation, Link: hello.Link}, out)
	defer d.cancel()
	defer context.AfterFunc(ctx, d.Close)() // a reader that waits for room would not notice that conn is closed
	d.guard, out.d = g, d

	w.Term, w.Tenant.Tenant, w.Tenant.Agent, w.Tenant.Prefixes = l.Term(), login.Tenant.Name, g.agent, login.Tenant.Prefixes
	if !login.Expires.IsZero() {
		w.Tenant.Expires = login.Expires.Unix()
	}
	w.Refusal = l.enrol(d, pod, w.Tenant)
	switch w.Refusal {
	case linkpb.Welcome_REFUSAL_UNSPECIFIED:
		defer l.dismiss(d)
		l.audit(TenantEvent{What: "connect", Tenant: g.tenant.Name, Agent: g.agent, Detail: login.Credential})
	case linkpb.Welcome_REFUSAL_QUOTA:
		d.refused(causeSidecars, "", w.Tenant.Detail)
	}
	if err := welcome(w); err == nil && w.Refusal == linkpb.Welcome_REFUSAL_UNSPECIFIED {
		d.serve(func() { d.receiveFromTenant(conn) })
	}
}

// enrol gives a link its tenant's account and registers it, or says why not.
func (l *Leader) enrol(d *downlink, pod string, w *linkpb.TenantWelcome) linkpb.Welcome_Refusal {
	if complaint := command.ValidName(d.guard.agent); complaint != "" || strings.ContainsAny(pod, "/@") {
		w.Detail = fmt.Sprintf("the sidecar's name %q must be printable, and have no / or @", pod)
		return linkpb.Welcome_REFUSAL_DENIED
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	a := l.accountOf(d.guard.login.Tenant)
	d.guard.account = a
	w.Links = uint32(len(l.links))
	old := l.links[d.hello.Incarnation]
	_, replaces := a.links[old]
	switch quota := a.tenant.Quotas.Sidecars; {
	case l.closed:
		return linkpb.Welcome_REFUSAL_NOT_LEADER
	case old != nil && old.hello.Link >= d.hello.Link: // the sidecar only asks who leads
		return linkpb.Welcome_REFUSAL_OLD_LINK
	case len(a.links) >= quota && !replaces:
		w.Detail = fmt.Sprintf("tenant %s has used up its quota \"sidecars\", which is %d; stop some, or ask for a higher quota", a.tenant.Name, quota)
		return linkpb.Welcome_REFUSAL_QUOTA
	case !a.logins.AllowN(a.now(), 1):
		w.Detail = fmt.Sprintf("the sidecars of tenant %s connect more often than its quota \"sidecars\" of %d allows", a.tenant.Name, quota)
		return linkpb.Welcome_REFUSAL_QUOTA
	}
	l.registerLocked(d) // the first two cases are why it could fail
	delete(a.links, old)
	a.links[d] = struct{}{}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.unsent[d] = 0
	return linkpb.Welcome_REFUSAL_UNSPECIFIED
}

// accountOf returns a tenant's account. If the tenant's entry has changed, it ends the links of the
// old account, so that no tenant has two. The caller holds mu.
func (l *Leader) accountOf(t *tenants.Tenant) *account {
	a := l.accounts[t.Name]
	if a != nil && reflect.DeepEqual(a.tenant, t) {
		return a
	}
	if a != nil {
		a.end()
		for d := range a.links {
			d.Close()
		}
	}
	a = l.newAccount(t)
	l.accounts[t.Name] = a
	return a
}

// dismiss undoes enrol.
func (l *Leader) dismiss(d *downlink) {
	l.unregister(d)
	a := d.guard.account
	a.mu.Lock()
	a.closeLocked(d)
	a.mu.Unlock()
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(a.links, d)
}

// handleTenant is handle for a tenant's link. It waits while the tenant is over its pace.
func (d *downlink) handleTenant(f *link.Up) bool {
	g := d.guard
	if b := f.GetBeat(); b != nil && d.overtaken(b) {
		return true
	}
	if !g.pace.await(d.ctx, 1+proto.Size(f)/bytesPerUnit) {
		return false
	}
	if b := f.GetBeat(); b != nil {
		return d.beatArrived(b)
	}
	g.mu.Lock()
	g.count++
	g.mu.Unlock()
	if q := f.GetQuery(); q != nil {
		return d.readForTenant(q)
	}
	return f.GetPropose() != nil && d.proposeFor(f.GetPropose())
}

// overtaken reports whether a later heartbeat has been handled.
func (d *downlink) overtaken(b *linkpb.Beat) bool { return b.Number < d.lastBeat.Load() }

// guardProposal waits for room in the queue of proposals, and adds the checks that need the state to
// p. The room is given back when p is answered, or by undo. ok is false if the link has ended.
func (d *downlink) guardProposal(p *consensus.Proposal, bytes int) (undo func(), ok bool) {
	g, all, c := d.guard, d.leader.tenantSlots, p.Command
	slots := slotsOf(c, bytes)
	if g.slots.Acquire(d.ctx, slots) != nil {
		return nil, false
	}
	if all.Acquire(d.ctx, slots) != nil {
		g.slots.Release(slots)
		return nil, false
	}
	undo = func() { all.Release(slots); g.slots.Release(slots) }
	done := p.Done
	p.Done = func(r *command.Result, err error) { undo(); done(r, err) }
	p.Check = func(s *fsm.State) *command.Result {
		if r := g.checkSession(c, s); r != nil {
			return r
		}
		r := g.checkMemory(c, s)
		if r == nil && s.Adds(c) {
			r = g.checkRate()
		}
		g.pace.spend(workOf(c, s))
		return d.refuse(r, lockOf(c))
	}
	return undo, true
}

// Send queues a frame for the agent. It never blocks.
func (d *downlink) Send(f *link.Down) {
	if g := d.guard; g != nil {
		g.hide(f)
		bytes, pace := proto.Size(f), g.pace
		if f.GetQuery().GetChanges() != nil {
			pace = g.watchPace
		}
		pace.spend(bytes / bytesPerUnit)
		g.queued(d, frameBytes+bytes)
	}
	d.Outbox.Send(f)
}

// meteredConn tells a tenant's account what was sent.
type meteredConn struct {
	link.DownConn
	d *downlink
}

func (c *meteredConn) Send(frames []*link.Down) error {
	bytes := 0
	for _, f := range frames {
		bytes += frameBytes + proto.Size(f)
	}
	defer c.d.guard.queued(c.d, -bytes)
	return c.DownConn.Send(frames)
}

// TenantLink describes the link of a tenant's sidecar.
type TenantLink struct {
	Agent string
	Login tenants.Login
}

// TenantLinks returns a tenant's links, in the order of their names.
func (l *Leader) TenantLinks(tenant string) (links []TenantLink) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if a := l.accounts[tenant]; a != nil {
		for d := range a.links {
			links = append(links, TenantLink{d.guard.agent, d.guard.login})
		}
	}
	slices.SortFunc(links, func(a, b TenantLink) int { return strings.Compare(a.Agent, b.Agent) })
	return links
}
