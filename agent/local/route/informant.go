package route

import (
	"context"
	"math/rand/v2"
	"slices"
	"sync"
	"time"
)

// All agents miss their leader at the same moment, and an agent's first question to a server costs that server a
// TLS handshake. So in a large cluster, a forwarder asks only one server who leads: its informant. It asks all
// servers only if that leads nowhere, because the informant may be gone or cut off, or the quorum may be lost.
const (
	// crowdFrom is the number of living agents from which a cluster is large.
	crowdFrom = 64
	// informantTenths is for how many tenths of the shortest TTL a search relies on informants. With the default TTL
	// that covers an election, even after a restart of all voters. Once a new leader is named, the search gets one
	// more tenth, in which that leader can accept all agents. The rest of the lease is for asking all servers.
	informantTenths = 4
	// directTenths is for how many tenths such a search takes no detour to a new leader. That leader is probably
	// just busy, and detours would add to its handshakes.
	directTenths = 3
)

// ChooseInformant returns the only server that this agent should ask about the cluster while it reaches no leader.
// The result is false if it may ask all. It begins a search, unless one is under way.
func (r *Router) ChooseInformant() (address string, ok bool) {
	if r.cfg.Raft.Runs() {
		return "", false
	}
	agents, living := r.cfg.Gossip.Agents(), 0
	for _, a := range agents {
		if !a.Dead {
			living++
		}
	}
	if living < crowdFrom {
		return "", false
	}
	var servers []string
	for _, a := range r.likelyVoters(agents, 0) {
		if !a.Dead {
			servers = append(servers, a.Address)
		}
	}
	return r.informant.choose(servers, r.cfg.Sessions.ShortestTTL())
}

// askInformant is like findLeader. It returns nil if this agent may ask all servers.
func (r *Router) askInformant(ctx context.Context, above uint64) *poll {
	at, ok := r.ChooseInformant()
	if !ok {
		return nil
	}
	p := r.findLeader(ctx, []string{at}, 1, above)
	p.partial = true
	r.informant.polled(at, p)
	return p
}

// informant is the state of the search in a large cluster.
type informant struct {
	mu sync.Mutex // guards the rest
	// address stays from one search to the next if it has helped, and so may its connection.
	address string
	leader  Leader           // the last that answered a heartbeat
	search  *informantSearch // nil between two searches
}

type informantSearch struct {
	began     time.Time
	tenth     time.Duration   // of the shortest TTL
	avoided   map[string]bool // the old leader, and the servers that were useless
	silent    bool            // the informant has left the last question unanswered
	newLeader bool            // a leader of a later term has been named
	asksAll   bool
}

func (i *informant) choose(servers []string, ttl time.Duration) (address string, ok bool) {
	i.mu.Lock()
	defer i.mu.Unlock()
	if i.search == nil {
		i.search = &informantSearch{began: time.Now(), avoided: map[string]bool{i.leader.Address: true}}
	}
	s := i.search
	s.tenth = ttl / 10
	limit := informantTenths * s.tenth
	if s.newLeader {
		limit += s.tenth
	}
	if time.Since(s.began) >= limit {
		s.asksAll, i.address = true, ""
	}
	if s.asksAll || len(servers) == 0 {
		return "", false
	}
	untried := slices.DeleteFunc(slices.Clone(servers), func(at string) bool { return s.avoided[at] })
	if len(untried) == 0 {
		untried = servers
		clear(s.avoided)
	}
	if !slices.Contains(untried, i.address) {
		i.address, s.silent = untried[rand.N(len(untried))], false
	}
	return i.address, true
}

// polled notes the result of a poll. A silent informant is kept, because it may only be busy. If the connect then
// times out, its host is gone, and perhaps a whole zone: trying the servers in turn could take too long.
func (i *informant) polled(address string, p *poll) {
	i.mu.Lock()
	defer i.mu.Unlock()
	s := i.search
	if s == nil || address != i.address { // the result is out of date
		return
	}
	useless := slices.Contains(p.useless, address)
	if useless && s.silent {
		s.asksAll, i.address = true, ""
	}
	s.avoided[address], s.silent = useless, !useless && slices.Contains(p.failed, address)
	s.newLeader = s.newLeader || p.named.address != "" && p.named.term > i.leader.Term
}

// forbidsDetour reports whether it is too early for a detour to the leader of this term. See directTenths.
func (i *informant) forbidsDetour(term uint64) bool {
	i.mu.Lock()
	defer i.mu.Unlock()
	return i.search != nil && term > i.leader.Term && time.Since(i.search.began) < directTenths*i.search.tenth
}

// served ends the search, because a leader has answered a heartbeat.
func (i *informant) served(by Leader) {
	i.mu.Lock()
	defer i.mu.Unlock()
	i.search, i.leader = nil, by
}

// LastAnswered returns the leader and the path of the last answer to a heartbeat, or the zero value.
func (r *Router) LastAnswered() Leader {
	r.informant.mu.Lock()
	defer r.informant.mu.Unlock()
	return r.informant.leader
}
