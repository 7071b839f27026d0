package route

import (
	"context"
	"errors"
	"log/slog"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"

	"github.com/raftlock/raftlock/agent/link"
	"github.com/raftlock/raftlock/agent/link/linkpb"
	"github.com/raftlock/raftlock/agent/local/uplink"
	api "github.com/raftlock/raftlock/api/raftlock/v1"
)

// The backoff doubles from backoffMin to backoffMax, with a jitter of 50%. For each agent in
// gossip, backoffMax grows by backoffPerAgent and backoffMin by a tenth of that, so the load on the
// voters does not grow with the cluster, up to shareMax.
const (
	backoffMin      = 10 * time.Millisecond
	backoffMax      = 100 * time.Millisecond
	backoffPerAgent = time.Millisecond
	// shareMax limits what the agents add, because a longer pause would use up a lease.
	shareMax = time.Second
)

// The polls themselves may be what overloads the voters. So if this host has no sessions or locks,
// the backoff keeps growing after slowAfter failures: slowSteps times, by slowdownMax at most in all.
// A host with leases keeps its pace, because they depend on finding the leader quickly.
const (
	slowAfter   = 5
	slowSteps   = 16
	slowdownMax = 2 * time.Second
)

// ErrEnded means that the Router does not run any more.
var ErrEnded = errors.New("the router has stopped")

// Config is what New needs. All fields are required, except Welcomed.
type Config struct {
	// These identify this agent. Address is that of its peer port.
	Name, Address, ServerID string
	Incarnation             uint64
	// ClusterID returns the id of this agent's cluster, or "" while it has none.
	ClusterID func() string
	// Server returns what the leader has to know to make this agent a member of Raft. It is
	// called for each new link.
	Server func() *linkpb.HelloServer
	// Welcomed is called when a leader has accepted a link, before the link is used.
	Welcomed func(*linkpb.Welcome)

	Network link.Network
	// Others is Network without its shortcut to this agent. It is nil if there is no shortcut.
	Others link.Network
	// Detours is true if this agent takes detours, and offers them.
	Detours bool
	Gossip  Gossip
	Raft    Raft
	// Parts are the parts of the agent that use the link.
	Parts    uplink.Parts
	Sessions Sessions
	// InUse reports whether this host has a session, or a plain hold or wait.
	InUse func() bool
	Log   *slog.Logger
}

// Gossip lists the other agents. Its answers may be stale, so they are only hints.
type Gossip interface {
	// Address returns the newest known peer address of a Raft server.
	Address(serverID string) (string, bool)
	Agents() []Agent
}

// Agent is what gossip says about an agent. A Forwarder is configured never to vote; one with NoRaft
// runs no Raft server now.
type Agent struct {
	Address, ServerID, ClusterID string
	Forwarder, NoRaft, Dead      bool
}

// Raft is this agent's own Raft server, which may not be running.
type Raft interface {
	Runs() bool
	// Term returns what this agent answers when others ask who leads.
	Term() *linkpb.TermAnswer
	// OtherMembers returns the possible addresses of the other servers in the Raft configuration. It
	// is empty if the server does not run.
	OtherMembers() []string
	// LeaderLost tells the server that the link to a leader has broken.
	LeaderLost(serverID, address string)
}

// Sessions are the sessions of this host, which send heartbeats over the link. *session.Host implements
// it and describes the methods.
type Sessions interface {
	LeaderSilent() bool
	LeaderAnswered() bool
	UntilLeaderSilent() time.Duration
	SilentThirds() int
	ShortestTTL() time.Duration
	SetReach(api.Reason)
}

// Router keeps one link to the leader. See the package comment.
type Router struct {
	cfg    Config
	asker  *asker
	probes chan struct{} // see Probe
	ended  chan struct{} // closed when Run has returned
	// addressTaken is true if another agent answers at this one's address. See IsOwn.
	addressTaken atomic.Bool
	newRelays    *rate.Limiter // see relayEvery
	informant    informant

	mu     sync.Mutex // guards the rest
	leader Leader     // zero: there is no link
	out    *sender    // of that link
	// members has the ids of up to askedMax servers that have answered as Raft members. Polls ask
	// them first. The set may be stale.
	members map[string]bool
}

// New makes a Router. It starts nothing.
func New(cfg Config) *Router {
	r := &Router{cfg: cfg, probes: make(chan struct{}), ended: make(chan struct{})}
	r.asker, r.newRelays = newAsker(r.askWhoLeads), rate.NewLimiter(rate.Every(relayEvery), 1)
	return r
}

// Leader identifies the leader at the other end of the link. Term is its term when the link was made.
type Leader struct {
	ServerID, Address string
	Term              uint64
	// Relay is the address of the server through which the link goes, or "" if it is direct.
	Relay string
}

// Path returns the address at which this agent can ask the leader: Address, or a link.Detour to it.
func (l Leader) Path() string {
	if l.Relay != "" {
		return link.Detour(l.Address, l.Relay)
	}
	return l.Address
}

// Leader returns the leader that this agent is connected to, or the zero value. It is only a
// hint: the leader may have been deposed since.
func (r *Router) Leader() Leader {
	leader, _ := r.link()
	return leader
}

// link returns the link's leader and sender, or zero values if there is no link.
func (r *Router) link() (Leader, *sender) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.leader, r.out
}

func (r *Router) setLink(l Leader, out *sender) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.leader, r.out = l, out
}

// Probe is a liveness check: it blocks until the router is idle, in a backoff or watching its link.
// Polls and dials have timeouts, so a Probe that does not return means that the router hangs. After
// Run has ended, Probe returns ErrEnded.
func (r *Router) Probe() error {
	select {
	case r.probes <- struct{}{}:
		return nil
	case <-r.ended:
		return ErrEnded
	}
}

// Run keeps a link to the leader until ctx ends. It may be called once.
func (r *Router) Run(ctx context.Context) error {
	defer close(r.ended)
	defer r.asker.close()
	s := search{Router: r}
	for tries := 0; ctx.Err() == nil; tries++ {
		to := s.next
		s.next = target{}
		var p *poll
		if r.cfg.ClusterID() == "" {
			tries = min(tries, slowAfter) // waiting for a cluster is no failure
		} else if to.address == "" {
			p = s.ask(ctx)
			to = p.leader
		}
		var err error
		if to.address != "" {
			err = s.serveLink(ctx, to)
		}
		if to.address != "" && err == nil {
			p, tries = nil, 0
		} else if p != nil {
			p.noLink = isUnreachable(err)
			s.reportNoLeader(p)
			if p.partial {
				tries = 0
			}
		}
		if s.next.address != "" && tries == 0 {
			continue // the next leader is known already: no need to wait
		}
		if !r.pause(ctx, r.delayAfter(p, tries)) {
			break
		}
	}
	return nil
}

// retryDelay returns the jittered backoff after this many failed attempts (see backoffMin).
func (r *Router) retryDelay(tries int) time.Duration {
	share := time.Duration(len(r.cfg.Gossip.Agents())) * backoffPerAgent
	d := min((backoffMin+share/10)<<min(tries, 10), backoffMax+min(share, shareMax))
	if tries > slowAfter && !r.cfg.InUse() {
		d += min(share*time.Duration(min(tries-slowAfter, slowSteps)), slowdownMax)
	}
	return d/2 + rand.N(d)
}

// delayAfter returns the pause after a poll, which may be nil. Polls of an informant are cheap, so they keep one
// short pace, and do not count as tries.
func (r *Router) delayAfter(p *poll, tries int) time.Duration {
	if p == nil || !p.partial {
		return r.retryDelay(tries)
	}
	d := backoffMax + time.Duration(len(r.cfg.Gossip.Agents()))*backoffPerAgent/10
	return d/2 + rand.N(d)
}

// pause waits for d, and answers Probe meanwhile. It returns false if ctx ended first.
func (r *Router) pause(ctx context.Context, d time.Duration) bool {
	t := time.After(d)
	for {
		select {
		case <-r.probes:
		case <-t:
			return true
		case <-ctx.Done():
			return false
		}
	}
}
