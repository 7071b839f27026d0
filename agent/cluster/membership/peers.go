package membership

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/raftlock/raftlock/agent/link/linkpb"
	"github.com/raftlock/raftlock/internal/chore"
	"github.com/raftlock/raftlock/internal/sleep"
	"github.com/raftlock/raftlock/internal/storage"
	"github.com/raftlock/raftlock/internal/telemetry/key"
)

const (
	// peersKey is the store's key for the saved addresses of other agents.
	peersKey = "peers"
	// peersMax is how many agents are remembered: all voters and standbys, and at least seven others.
	peersMax = 16
	// saveInterval is the shortest time between two writes.
	saveInterval = time.Second
	// votersAge is the minimum interval between requests for the list of voters.
	votersAge = 30 * time.Second
	// searchInterval is the interval between attempts to rejoin through the saved addresses.
	searchInterval = 2 * time.Second
	// smallPoolMax is the size up to which each agent makes these attempts. In a larger pool, only about searchers
	// agents do in each interval: one join merges two pools, and gossip tells the rest.
	smallPoolMax, searchers = 90, 10
	// firstJoinTime is how long the first join of such an attempt runs alone. Each join transfers the list of all
	// agents, and the first usually makes the others needless.
	firstJoinTime = 500 * time.Millisecond
)

// PeersConfig is what NewPeers needs. All fields are required.
type PeersConfig struct {
	Self

	// ClusterID returns the cluster to which this agent belongs, or "".
	ClusterID func() string
	// Leader returns the server id of the leader that this agent reaches, or "".
	Leader func() string
	// Voters returns the server ids of the voters and standbys, or none if it cannot find out. It
	// may use the network.
	Voters func(context.Context) []string

	Network Asker
	Gossip  interface {
		View
		// Join merges this agent's gossip pool with the pool of the agent at gossipAddress.
		Join(ctx context.Context, gossipAddress string) error
	}
	Store Store
	Log   *slog.Logger
}

// Peers keeps the addresses of other agents on disk, and joins them when this agent has lost
// its cluster. The hosts in --join may have been replaced long ago.
type Peers struct {
	cfg PeersConfig

	mu    sync.Mutex // guards the next four; the slice itself never changes
	known []remembered
	// servers is a checksum of the voters and standbys that run. firstChange and lastChange frame its latest run of changes.
	servers                 uint64
	firstChange, lastChange time.Time

	// Only the goroutine that runs Remember uses the rest.
	voters      []string
	votersAsked time.Time
	unsaved     bool // the last write failed
	unread      bool // reading the file has failed, so it may have addresses that known lacks
}

// remembered is the stored form of another agent. Address and Gossip have the same host.
type remembered struct {
	ServerID string `json:"server_id"`
	Address  string `json:"address"`
	Gossip   string `json:"gossip"`
	Name     string `json:"name,omitempty"`
}

// NewPeers reads the remembered agents. They are only hints, so an unreadable file only causes a
// warning.
func NewPeers(cfg PeersConfig) *Peers {
	known, err := loadPeers(cfg.Store)
	if err != nil {
		cfg.Log.Warn("the addresses of other agents cannot be read: only --join is tried", "file", peersKey, key.Error, err)
	}
	return &Peers{cfg: cfg, known: known, unread: storage.MayPass(err)}
}

func loadPeers(store Store) (known []remembered, err error) {
	data, err := store.Load(peersKey)
	if err != nil || data == nil {
		return nil, err
	}
	if err := json.Unmarshal(data, &known); err != nil {
		return nil, err
	}
	for _, r := range known {
		for _, address := range []string{r.Address, r.Gossip} {
			if host, _, err := net.SplitHostPort(address); err != nil || host == "" {
				return nil, fmt.Errorf("address %.60q is not host:port", address)
			}
		}
	}
	return known[:min(len(known), peersMax)], nil
}

func (p *Peers) list() []remembered {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.known
}

// Addresses returns the saved peer addresses. Addresses can be reused, so the caller must check
// which agent answers.
func (p *Peers) Addresses() (addresses []string) {
	for _, r := range p.list() {
		addresses = append(addresses, r.Address)
	}
	return addresses
}

// NameOf returns the saved name of the agent that had a Raft server, or "".
func (p *Peers) NameOf(serverID string) string {
	for _, r := range p.list() {
		if r.ServerID == serverID {
			return r.Name
		}
	}
	return ""
}

// Alone reports whether gossip shows no other living agent.
func (p *Peers) Alone() bool { return len(p.living()) == 0 }

// UsualTime is how long agents may need to find each other after a start, a stop or an election.
const UsualTime = 10 * time.Second

// Settling reports whether this agent, a voter or a standby has started or stopped within UsualTime. Changes that follow
// each other so closely count only for a minute, because a crash loop never settles.
func (p *Peers) Settling() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	var servers uint64
	for _, m := range p.cfg.Gossip.Members() {
		if !m.Dead && m.MayRunRaft() {
			servers += m.Incarnation + uint64(len(m.ServerID)) // a starting agent publishes its id last
		}
	}
	if servers != p.servers || p.lastChange.IsZero() {
		if time.Since(p.lastChange) >= UsualTime {
			p.firstChange = time.Now()
		}
		p.servers, p.lastChange = servers, time.Now()
	}
	return time.Since(p.lastChange) < UsualTime && time.Since(p.firstChange) < time.Minute
}

// living returns the other agents that gossip shows as alive.
func (p *Peers) living() []Member {
	return slices.DeleteFunc(slices.Clone(p.cfg.Gossip.Members()), func(m Member) bool { return m.Dead || m.Address == p.cfg.Address })
}

// ours reports whether a cluster is this agent's, or was recovered from it.
func (p *Peers) ours(clusterID string) bool {
	own := p.cfg.ClusterID()
	return own != "" && (clusterID == own || Descends(clusterID, own))
}

// Remember keeps the file up to date until ctx ends.
func (p *Peers) Remember(ctx context.Context) error {
	for ctx.Err() == nil {
		changed := p.cfg.Gossip.Changed()
		p.Settling() // notes the time of a change
		if p.unread {
			p.reload()
		}
		if !p.unread {
			p.save(p.choose(ctx))
		}
		sleep.For(ctx, saveInterval)
		select {
		case <-ctx.Done():
		case <-changed:
		case <-chore.After(votersAge):
		}
	}
	return nil
}

func (p *Peers) reload() {
	known, err := loadPeers(p.cfg.Store)
	p.unread = storage.MayPass(err)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.known = known
}

// choose returns the agents whose addresses to save, by priority: voters, live agents whose
// server ids follow this agent's (so a large cluster forms a ring), then agents saved earlier. An
// absent agent is dropped only when the list is full.
func (p *Peers) choose(ctx context.Context) []remembered {
	var next []remembered
	unlisted := len(p.voters) == 0 // there may be a voter that is not in p.voters
	for _, m := range p.living() {
		// Use the gossip IP for both addresses: Search checks the peer port and then joins the gossip
		// port, and a host name could point to another host by then.
		host, _, err := net.SplitHostPort(m.GossipAddress)
		_, port, _ := net.SplitHostPort(m.Address)
		if err == nil && m.ServerID != "" && p.ours(m.ClusterID) {
			next = append(next, remembered{ServerID: m.ServerID, Address: net.JoinHostPort(host, port), Gossip: m.GossipAddress, Name: m.Name})
			unlisted = unlisted || m.MayRunRaft() && !slices.Contains(p.voters, m.ServerID)
		}
	}
	slices.SortFunc(next, func(a, b remembered) int {
		return cmp.Or(trueFirst(a.ServerID > p.cfg.ServerID, b.ServerID > p.cfg.ServerID), cmp.Compare(a.ServerID, b.ServerID))
	})
	known := p.list()
	for _, old := range known {
		if !slices.ContainsFunc(next, func(r remembered) bool { return r.ServerID == old.ServerID || r.Gossip == old.Gossip }) {
			next = append(next, old)
		}
	}
	if len(next) <= peersMax {
		return next
	}
	if unlisted && time.Since(p.votersAsked) >= votersAge {
		if voters := p.cfg.Voters(ctx); len(voters) > 0 {
			p.voters, p.votersAsked = voters, time.Now()
		}
	}
	if len(p.voters) == 0 && len(known) > 0 {
		return known // the voters are unknown now, so keep the saved list, which has them
	}
	slices.SortStableFunc(next, func(a, b remembered) int {
		return trueFirst(slices.Contains(p.voters, a.ServerID), slices.Contains(p.voters, b.ServerID))
	})
	return next[:peersMax]
}

func trueFirst(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return -1
	}
	return 1
}

// save writes the agents to disk, unless they are there already.
func (p *Peers) save(next []remembered) {
	if slices.Equal(next, p.list()) && !p.unsaved {
		return
	}
	p.mu.Lock()
	p.known = next
	p.mu.Unlock()
	data, err := json.Marshal(next)
	if err == nil {
		err = p.cfg.Store.Save(peersKey, data)
	}
	if err != nil && !p.unsaved {
		p.cfg.Log.Warn("the addresses of other agents cannot be saved", "file", peersKey, key.Error, err)
	}
	p.unsaved = err != nil
}

// Search joins the saved agents that gossip does not show, until ctx ends. It is idle while this
// agent reaches a leader that gossip shows too: agents that all see the leader share one gossip
// pool.
func (p *Peers) Search(ctx context.Context) error {
	var seen string             // the leader that was last found in the gossip view
	var changed <-chan struct{} // closed when that view is out of date
	for ctx.Err() == nil {
		select {
		case <-changed:
			seen = ""
		default:
		}
		if leader := p.cfg.Leader(); leader == "" || leader != seen {
			seen, changed = leader, p.cfg.Gossip.Changed()
			if !p.sees(leader) {
				seen = ""
				p.searchOnce(ctx)
			}
		}
		select {
		case <-ctx.Done():
		case <-chore.After(searchInterval):
		}
	}
	return nil
}

// searchOnce joins the saved agents that gossip does not show, unless it is the turn of other agents.
func (p *Peers) searchOnce(ctx context.Context) {
	alive, members := 0, p.cfg.Gossip.Members()
	for i := range members {
		if !members[i].Dead {
			alive++
		}
	}
	if alive > smallPoolMax && rand.N(alive) >= searchers {
		return
	}
	var joining atomic.Bool
	Each(p.list(), func(r remembered) bool { return p.join(ctx, r, &joining) })
}

func (p *Peers) sees(leader string) bool {
	return leader == p.cfg.ServerID || leader != "" && slices.ContainsFunc(p.living(), func(m Member) bool { return m.ServerID == leader })
}

func (p *Peers) showsAlive(r remembered) bool {
	return slices.ContainsFunc(p.cfg.Gossip.Members(), func(m Member) bool { return !m.Dead && m.GossipAddress == r.Gossip })
}

// join joins a saved agent's gossip pool, and reports whether it did. It checks the agent's
// cluster id first, because another cluster with the same key may have reused the address. Gossip
// would merge the two pools permanently, and new hosts would join neither cluster. joining is set by the first
// join of an attempt.
func (p *Peers) join(ctx context.Context, r remembered, joining *atomic.Bool) bool {
	if p.showsAlive(r) {
		return false
	}
	asking, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	// Use Inquire, whose answer has the cluster id even while the agent is waiting to start Raft.
	a, err := p.cfg.Network.Ask(asking, r.Address, &linkpb.Question{
		From: p.cfg.Name, Question: &linkpb.Question_Founding{Founding: inquireMessage(p.cfg.ClusterID(), "")},
	})
	if err != nil || !p.ours(a.GetFounding().GetMemberOf()) {
		return false
	}
	if joining.Swap(true) {
		if !sleep.For(ctx, firstJoinTime) {
			return false
		}
	}
	if p.showsAlive(r) {
		return false
	}
	if err := p.cfg.Gossip.Join(ctx, r.Gossip); err != nil {
		p.cfg.Log.Debug("a remembered agent cannot be joined", key.Address, r.Gossip, key.Error, err)
		return false
	}
	p.cfg.Log.Info("rejoined gossip through an address saved in the data directory", key.Address, r.Gossip)
	return true
}
