package leader

import (
	"context"

	"github.com/raftlock/raftlock/agent/cluster/guard"
	"github.com/raftlock/raftlock/agent/cluster/tenants"
	"github.com/raftlock/raftlock/agent/link"
	"github.com/raftlock/raftlock/agent/link/linkpb"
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
	sidecar := l.guard.NewSidecar(login, hello, conn)
	// The rest of the hello would make the sidecar a candidate for Raft.
	d := l.newDownlink(&linkpb.Hello{Agent: sidecar.Name(), Incarnation: hello.Incarnation, Link: hello.Link}, sidecar.Conn())
	d.filter = sidecar
	defer d.cancel()
	defer context.AfterFunc(ctx, d.Close)() // a reader that waits for room would not notice that conn is closed

	w.Term = l.Term()
	enrolled := l.enrol(d, sidecar, w)
	sidecar.Introduce(w.Tenant)
	if !enrolled {
		_ = welcome(w)
		return
	}
	defer sidecar.Dismiss()
	defer l.unregister(d)
	if welcome(w) == nil {
		d.serve(sidecar.Receive)
	}
}

// enrol registers a sidecar's link. If it returns false, w says why not.
func (l *Leader) enrol(d *downlink, sidecar *guard.Sidecar, w *linkpb.Welcome) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	w.Tenant.Links = uint32(len(l.links))
	switch old := l.links[d.hello.Incarnation]; {
	case l.closed:
		w.Refusal = linkpb.Welcome_REFUSAL_NOT_LEADER
	case old != nil && old.hello.Link >= d.hello.Link: // the sidecar only asks who leads
		w.Refusal = linkpb.Welcome_REFUSAL_OLD_LINK
	default:
		w.Refusal, w.Tenant.Detail = sidecar.Enrol(d.ctx, guardedLink{d})
	}
	return w.Refusal == linkpb.Welcome_REFUSAL_UNSPECIFIED && l.registerLocked(d)
}

// Guard returns what stands between the tenants and this leader.
func (l *Leader) Guard() *guard.Guard { return l.guard }

// guardedLink implements guard.Link.
type guardedLink struct{ *downlink }

func (d guardedLink) Beat(number uint64, except [][]byte) bool {
	return d.beatArrived(&linkpb.Beat{Number: number}, except)
}

func (d guardedLink) Propose(p *linkpb.Propose) bool { return d.proposeFor(p) }

func (d guardedLink) Close() {
	d.cancel()
	d.downlink.Close()
}
