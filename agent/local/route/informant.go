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
	// informantSilence is how long an informant may leave its questions unanswered. It grows with the agents whose
	// handshakes may be ahead of this one's.
	informantSilence         = time.Second
	informantSilencePerAgent = 200 * time.Microsecond
	// informantTenths is for how many tenths of the shortest TTL a search relies on informants. With the default TTL
	// that covers an election, even after a restart of all voters. Once a new leader is named, the search gets one
	// more tenth, in which that leader can accept all agents. The rest of the lease is for asking all servers.
	informantTenths = 4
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
	silenceMax := informantSilence + time.Duration(living)*informantSilencePerAgent
	return r.informant.choose(servers, r.cfg.Sessions.ShortestTTL(), silenceMax)
}

// askInformant is like findLeader. It returns nil if this agent may ask all servers.
func (r *Router) askInformant(ctx context.Context, above uint64) *poll {
	at, ok := r.ChooseInformant()
	if !ok {
		return nil
	}
	began := time.Now()
	p := r.findLeader(ctx, []string{at}, 1, above)
	p.partial = true
	r.informant.polled(at, began, p)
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
	began       time.Time
	avoided     map[string]bool // the old leader, and the servers that were useless
	silentSince time.Time       // when the informant was first asked in vain, or zero
	newLeader   bool            // a leader of a later term has been named
	asksAll     bool
}

func (i *informant) choose(servers []string, ttl, silenceMax time.Duration) (address string, ok bool) {
	i.mu.Lock()
	defer i.mu.Unlock()
	if i.search == nil {
		i.search = &informantSearch{began: time.Now(), avoided: map[string]bool{i.leader.Address: true}}
	}
	s := i.search
	if s.isOverdue(ttl, silenceMax) {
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
		i.address, s.silentSince = untried[rand.N(len(untried))], time.Time{}
	}
	return i.address, true
}

func (s *informantSearch) isOverdue(ttl, silenceMax time.Duration) bool {
	limit := ttl / 10 * informantTenths
	if s.newLeader {
		limit += ttl / 10
	}
	return time.Since(s.began) >= limit || !s.silentSince.IsZero() && time.Since(s.silentSince) >= silenceMax
}

// polled notes the result of a poll that began at the given time.
func (i *informant) polled(address string, began time.Time, p *poll) {
	i.mu.Lock()
	defer i.mu.Unlock()
	s := i.search
	if s == nil || address != i.address { // the result is out of date
		return
	}
	useless := slices.Contains(p.useless, address)
	s.avoided[address] = useless
	if useless || !slices.Contains(p.failed, address) {
		s.silentSince = time.Time{}
	} else if s.silentSince.IsZero() {
		s.silentSince = began
	}
	s.newLeader = s.newLeader || p.named.address != "" && p.named.term > i.leader.Term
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
