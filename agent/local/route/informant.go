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
// servers only if that leads nowhere, because the informant may be frozen or cut off, or the quorum may be lost.
const (
	// crowdFrom is the number of living agents from which a cluster is large.
	crowdFrom = 64
	// informantTime is how long a search relies on informants. It covers an election. It begins again when a newer
	// leader is named, because that one then needs time to accept all agents.
	informantTime = 3 * time.Second
)

// informant is the state of the search in a large cluster.
type informant struct {
	mu      sync.Mutex      // guards the rest
	address string          // it stays from one search to the next, and so may its connection
	useless map[string]bool // the servers that have failed as informants in this search
	until   time.Time       // the end of informantTime; zero between two searches
	term    uint64          // the highest in which a leader was linked or named
	leader  string          // the address of the last link's leader
}

// Informant returns the only server that this agent should ask about the cluster while it reaches no leader. The
// result is false if it may ask all.
func (r *Router) Informant() (address string, ok bool) {
	if r.cfg.Raft.Runs() {
		return "", false
	}
	living, dead := 0, make(map[string]bool)
	for _, a := range r.cfg.Gossip.Agents() {
		if a.Dead {
			dead[a.Address] = true
		} else {
			living++
		}
	}
	if living < crowdFrom {
		return "", false
	}
	return r.informant.choose(slices.DeleteFunc(r.addresses(0), func(at string) bool { return dead[at] }))
}

// askInformant is like findLeader. It returns nil if this agent may ask all servers.
func (r *Router) askInformant(ctx context.Context, above uint64) *poll {
	at, ok := r.Informant()
	if !ok {
		return nil
	}
	p := r.findLeader(ctx, []string{at}, 1, above)
	p.partial = true
	r.informant.polled(at, p)
	return p
}

// choose returns the informant, and begins a search if none is under way.
func (i *informant) choose(servers []string) (address string, ok bool) {
	i.mu.Lock()
	defer i.mu.Unlock()
	if i.until.IsZero() {
		i.until, i.useless = time.Now().Add(informantTime), map[string]bool{i.leader: true}
	}
	if len(servers) == 0 || time.Now().After(i.until) {
		return "", false
	}
	untried := slices.DeleteFunc(slices.Clone(servers), func(at string) bool { return i.useless[at] })
	if len(untried) == 0 {
		untried = servers
		clear(i.useless)
	}
	if !slices.Contains(untried, i.address) {
		i.address = untried[rand.N(len(untried))]
	}
	return i.address, true
}

// polled notes the result of a poll. A silent informant is kept: it may be busy, and this agent's handshake goes on.
func (i *informant) polled(address string, p *poll) {
	i.mu.Lock()
	defer i.mu.Unlock()
	if i.until.IsZero() { // the leader has answered meanwhile
		return
	}
	if slices.Contains(p.useless, address) {
		i.useless[address] = true
	}
	if term := max(p.leader.term, p.named.term); term > i.term && (p.leader.address != "" || p.named.address != "") {
		i.term, i.until = term, time.Now().Add(informantTime)
	}
}

// served ends the search, because this leader has answered a heartbeat.
func (i *informant) served(by Leader) {
	i.mu.Lock()
	defer i.mu.Unlock()
	i.until, i.term, i.leader = time.Time{}, by.Term, by.Address
}

// isAsked reports whether a search is under way that relies on the informant.
func (i *informant) isAsked() bool {
	i.mu.Lock()
	defer i.mu.Unlock()
	return time.Now().Before(i.until)
}
