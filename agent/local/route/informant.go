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
)

// informantTime returns how long a search relies on informants: 4 s with the default TTL. That covers an election,
// even after a restart of all voters, and leaves enough of the lease to ask all servers.
func (r *Router) informantTime() time.Duration { return r.cfg.Sessions.ShortestTTL() * 2 / 5 }

// Informant returns the only server that this agent should ask about the cluster while it reaches no leader. The
// result is false if it may ask all.
func (r *Router) Informant() (address string, ok bool) {
	address, _, ok = r.informantAmong()
	return address, ok
}

// informantAmong also returns the number of living agents.
func (r *Router) informantAmong() (address string, living int, ok bool) {
	if r.cfg.Raft.Runs() {
		return "", 0, false
	}
	agents := r.cfg.Gossip.Agents()
	for _, a := range agents {
		if !a.Dead {
			living++
		}
	}
	if living < crowdFrom {
		return "", living, false
	}
	var servers []string
	for _, a := range r.likelyVoters(agents, 0) {
		if !a.Dead {
			servers = append(servers, a.Address)
		}
	}
	address, ok = r.informant.choose(servers, r.informantTime())
	return address, living, ok
}

// askInformant is like findLeader. It returns nil if this agent may ask all servers.
func (r *Router) askInformant(ctx context.Context, above uint64) *poll {
	at, agents, ok := r.informantAmong()
	if !ok {
		return nil
	}
	p := r.findLeader(ctx, []string{at}, 1, above)
	p.partial = true
	unanswered := r.asker.pathTo(at).unansweredSince
	silenceMax := informantSilence + time.Duration(agents)*informantSilencePerAgent
	switch {
	case slices.Contains(p.useless, at):
		r.informant.replace(at)
	case !unanswered.IsZero() && time.Since(unanswered) >= silenceMax:
		r.informant.giveUp()
	case p.named.address != "":
		r.informant.heardOf(p.named.term, r.informantTime())
	}
	return p
}

// informant is the state of the search in a large cluster.
type informant struct {
	mu      sync.Mutex      // guards the rest
	address string          // it stays from one search to the next, and so may its connection
	tried   map[string]bool // the servers to avoid in this search; nil between two searches
	until   time.Time       // when the search stops relying on informants
	term    uint64          // the highest in which a leader was linked or named
	leader  string          // the address of the last leader that answered a heartbeat
}

// choose returns the informant. If no search is under way, it begins one that relies on informants for d.
func (i *informant) choose(servers []string, d time.Duration) (address string, ok bool) {
	i.mu.Lock()
	defer i.mu.Unlock()
	if i.tried == nil {
		i.tried, i.until = map[string]bool{i.leader: true}, time.Now().Add(d)
	}
	if len(servers) == 0 || !time.Now().Before(i.until) {
		return "", false
	}
	untried := slices.DeleteFunc(slices.Clone(servers), func(at string) bool { return i.tried[at] })
	if len(untried) == 0 {
		untried = servers
		clear(i.tried)
	}
	if !slices.Contains(untried, i.address) {
		i.address = untried[rand.N(len(untried))]
	}
	return i.address, true
}

// replace makes choose prefer other servers.
func (i *informant) replace(address string) {
	i.mu.Lock()
	defer i.mu.Unlock()
	if i.tried != nil {
		i.tried[address] = true
	}
}

// giveUp lets this search ask all servers.
func (i *informant) giveUp() {
	i.mu.Lock()
	defer i.mu.Unlock()
	i.until = time.Time{}
}

// heardOf lets the search rely on informants for another d if the leader of this term is new. That leader needs
// time to accept all agents, and the other voters must confirm it meanwhile.
func (i *informant) heardOf(term uint64, d time.Duration) {
	i.mu.Lock()
	defer i.mu.Unlock()
	if i.tried != nil && term > i.term {
		i.term, i.until = term, time.Now().Add(d)
	}
}

// served ends the search, because a leader has answered a heartbeat.
func (i *informant) served(by Leader) {
	i.mu.Lock()
	defer i.mu.Unlock()
	i.tried, i.until, i.term, i.leader = nil, time.Time{}, by.Term, by.Address
}

// isAsked reports whether a search is under way that relies on informants.
func (i *informant) isAsked() bool {
	i.mu.Lock()
	defer i.mu.Unlock()
	return time.Now().Before(i.until)
}
