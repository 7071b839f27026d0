package route

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/raftlock/raftlock/agent/link"
	"github.com/raftlock/raftlock/agent/link/linkpb"
	"github.com/raftlock/raftlock/agent/local/uplink"
	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/internal/finding"
)

// spreadPerLink is how much each link of the leader lengthens a tenant's pauses. Every attempt costs
// a server a TLS handshake, and after an election all sidecars search at once.
const spreadPerLink = 4 * time.Millisecond

// LoginError marks an error of TenantConfig.Login that waiting does not cure, such as a wrong pin.
type LoginError struct{ Err error }

func (e LoginError) Error() string { return e.Err.Error() }

func (e LoginError) Unwrap() error { return e.Err }

// TenantConfig is what NewTenant needs. All fields are required.
type TenantConfig struct {
	// Join has at least one address of the tenants' port.
	Join []string
	// Login asks a server for the link with this number, as link.DialTenant does.
	Login func(ctx context.Context, address string, number uint64) (link.UpConn, *linkpb.Welcome, error)
	// Accept is called with the leader's Welcome before a link is used. An error counts as a refusal.
	Accept   func(*linkpb.Welcome) error
	Parts    uplink.Parts
	Sessions TenantSessions
	Log      *slog.Logger
}

// TenantSessions is implemented by *session.Host, which describes the methods.
type TenantSessions interface {
	Sessions
	SetRefusal(why api.Reason, detail string)
}

// Tenant keeps one link to the leader for a tenant's sidecar, which has no gossip and can ask
// nobody who leads. It learns that from the answers to its logins.
type Tenant struct {
	cfg    TenantConfig
	probes chan struct{} // see Probe

	leader  atomic.Pointer[Leader]          // nil: there is no link
	trouble atomic.Pointer[finding.Finding] // see Trouble
	awaits  atomic.Pointer[news]            // see UnderWay
	links   atomic.Uint32                   // how many links the leader has, as last heard
	hint    namedLeader

	// Only Run uses the rest.
	number  uint64 // of the next link
	turn    int    // counts the attempts at addresses of Join
	last    Leader // of the latest link
	relinks int    // see relinksMax
}

// NewTenant makes a Tenant. It starts nothing.
func NewTenant(cfg TenantConfig) *Tenant {
	return &Tenant{cfg: cfg, probes: make(chan struct{}), number: 1, turn: rand.N(len(cfg.Join))}
}

// Leader is like Router.Leader.
func (t *Tenant) Leader() Leader {
	if l := t.leader.Load(); l != nil {
		return *l
	}
	return Leader{}
}

// Trouble says why the servers refuse this sidecar, or why they or their leader cannot be reached. Otherwise it
// returns nil.
func (t *Tenant) Trouble() *finding.Finding { return cmp.Or(t.trouble.Load(), t.hint.unreached()) }

// news is what a server without a leader has said that it waits for. It is believed for newsAge, in which a search
// asks each server again.
type news struct {
	text string
	at   time.Time
}

const newsAge = 10 * time.Second

// UnderWay says what the servers wait for, or returns nil.
func (t *Tenant) UnderWay() *finding.Finding {
	if n := t.awaits.Load(); n != nil && time.Since(n.at) < newsAge && t.Leader() == (Leader{}) {
		return finding.UnderWay.Worded(n.text)
	}
	return nil
}

// Probe is a liveness check: it returns nil as soon as Run is idle.
func (t *Tenant) Probe(ctx context.Context) error {
	select {
	case t.probes <- struct{}{}:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("the router does not answer: %w", ctx.Err())
	}
}

// Run keeps a link to the leader until ctx ends. It may be called once.
func (t *Tenant) Run(ctx context.Context) {
	for ctx.Err() == nil {
		for next := t.search(ctx, nil); next != nil; {
			next = t.serve(ctx, next)
		}
	}
}

// serve serves a link until it ends, or until the leader is silent and another link was made. It
// returns that one, or nil.
func (t *Tenant) serve(ctx context.Context, a *attempt) (next *attempt) {
	w := a.welcome
	t.cfg.Log.Info("connected to leader", "leader", w.ServerId, "term", w.Term)
	if w.Term != t.last.Term {
		t.relinks = 0
	}
	leader := Leader{ServerID: w.ServerId, Address: a.address, Term: w.Term}
	t.last, t.number = leader, max(t.number, a.number+1)
	t.links.Store(w.Tenant.GetLinks())
	t.hint.forget()
	t.leader.Store(&leader)
	defer t.leader.Store(nil)
	t.report(api.Reason_REASON_NO_LEADER, nil) // until a heartbeat is answered

	up := link.NewOutbox[*link.Up](a.conn)
	current := &silentLink{sender: newSender(up), number: a.number, cluster: w.Tenant.GetClusterId()}
	live, end := context.WithCancel(ctx)
	var both sync.WaitGroup
	defer both.Wait()
	defer up.Close()
	both.Go(up.Run)
	t.cfg.Parts.LinkUp(&uplink.Link{Sender: current.sender, LeaderID: w.ServerId, Hops: 1})
	both.Go(func() {
		defer end()
		defer t.cfg.Parts.LinkDown()
		for frames, err := a.conn.Recv(); err == nil; frames, err = a.conn.Recv() {
			current.received(frames)
			t.hint.forget()
			for _, f := range frames {
				if b := f.GetBeat(); b != nil {
					t.links.Store(b.Links)
				}
			}
			t.cfg.Parts.Receive(frames)
		}
	})
	for next == nil && !current.hung {
		select {
		case <-current.silent.C:
		case <-current.beats:
		case <-t.probes:
		case <-live.Done():
			return nil
		}
		if current.silence() >= suspectAfter || t.cfg.Sessions.LeaderSilent() {
			next = t.search(live, current)
		} else if t.relinks > 0 && t.cfg.Sessions.LeaderAnswered() {
			t.relinks = 0
		}
	}
	return next
}

// spread returns the range of the random pause between two attempts. It is limited, so that a
// session survives a failover.
func (t *Tenant) spread() time.Duration {
	return min(time.Duration(t.links.Load())*spreadPerLink, t.cfg.Sessions.ShortestTTL()/3) + 1
}

// report tells the sessions why there is no link: NO_LEADER, NO_QUORUM, or the reason of a refusal.
func (t *Tenant) report(why api.Reason, trouble *finding.Finding) {
	detail := finding.Sentence(trouble)
	if before := t.trouble.Swap(trouble); before == nil && trouble != nil {
		t.cfg.Log.Warn("no connection to the leader", "reason", detail)
	}
	t.cfg.Sessions.SetRefusal(why, detail)
}
