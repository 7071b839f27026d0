package route

import (
	"context"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/raftlock/raftlock/agent/membership"
	api "github.com/raftlock/raftlock/api/raftlock/v1"
	"github.com/raftlock/raftlock/link/linkpb"
)

const (
	// askTimeout limits the time to ask other agents who leads.
	askTimeout = 500 * time.Millisecond
	// askedMax limits how many agents are asked at once.
	askedMax = 64
	// If no majority answers, gossip may be out of date. So the router also asks othersAsked of the
	// agents that claim to run no Raft server.
	othersAsked = 1
	// roundsWithoutQuorum is how many polls in a row must lack a majority before this
	// agent reports that there is no quorum. One is not enough, because answers may be
	// late.
	roundsWithoutQuorum = 2
)

// target is an agent that may lead: its address, and the term in which it leads. The zero
// value means that none was found.
type target struct {
	address string
	term    uint64
}

// poll is the result of asking other agents who leads.
type poll struct {
	leader target
	// answered is how many voters of this cluster have answered, each counted once.
	// voters is the highest number of voters that any of them reported, 0 if none did.
	// asked is how many agents were asked.
	answered, voters, asked int
	// named is where other agents say that the leader is, and failed has the addresses that did not
	// answer. noLink means that the leader answered, but an attempt to make a link did not get through.
	named  string
	failed []string
	noLink bool
}

// search is what the routing goroutine remembers from one link to the next.
type search struct {
	*Router
	links uint64 // the number of the latest connection attempt
	// next is the leader to try next. It was found while the last link still existed, or
	// named by the agent that refused a link.
	next target
	// term is the term of the last link's leader. relinks counts how often a link in that
	// term was replaced because the leader answered no heartbeats.
	term    uint64
	relinks int
	// voters is the number of voters, as last reported; 0 means that no agent has
	// reported it yet. silent counts the polls in a row in which no majority of the
	// voters answered.
	voters int
	silent int
	// failingSince is when the leader or the voters became unreachable, or zero.
	failingSince  time.Time
	failureLogged bool
}

// ask asks who leads, and remembers how many voters there are. Counting the voters that
// gossip shows would not do, because gossip may have dropped dead ones.
func (s *search) ask(ctx context.Context) *poll {
	s.voters = max(s.voters, int(s.cfg.Raft.Term().GetVoters()))
	others := 0
	if s.silent >= roundsWithoutQuorum {
		others = othersAsked
	}
	p := s.findLeader(ctx, s.addresses(others), s.voters, 0)
	if p.voters != 0 {
		s.voters = p.voters
	}
	return p
}

// reportNoLeader tells the sessions why no leader is reached: NO_LEADER or NO_QUORUM. It
// is called after a poll that led to no link, and while the linked leader answers no
// heartbeats.
func (s *search) reportNoLeader(p *poll) {
	voters := s.voters
	if voters == 0 {
		voters = p.asked // this agent has just started
	}
	if p.answered >= voters/2+1 {
		s.silent = 0
	} else {
		s.silent++
	}
	reach := api.Reason_REASON_NO_LEADER
	if s.silent >= roundsWithoutQuorum {
		reach = api.Reason_REASON_NO_QUORUM
	}
	s.cfg.Sessions.SetReach(reach)
	s.noteUnreached(p.failure(s.silent == 0))
}

// findLeader asks other agents who leads, and returns the one that says "I lead" for the
// highest term. Two agents may both say so: the one with the lower term has been deposed
// and does not know it yet. That is why findLeader waits until a majority of the voters
// has answered, or until no more answers can come. The argument voters is the known
// number of voters; if it is 0, the number of agents asked is used.
//
// If an agent names another server as the leader of a term above the given one, findLeader asks
// that one too, but does not trust the hint: a server accepts links only once it says itself that
// it leads.
func (r *Router) findLeader(ctx context.Context, addresses []string, voters int, above uint64) *poll {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	type answer struct {
		at string
		*linkpb.Answer
	}
	var all sync.WaitGroup
	defer all.Wait()
	defer cancel()
	answers := make(chan answer, askedMax+1)
	asked := make(map[string]bool)
	ask := func(to string) {
		if to == "" || asked[to] || len(asked) > askedMax {
			return
		}
		asked[to] = true
		if to == r.cfg.Address {
			answers <- answer{to, &linkpb.Answer{ServerId: r.cfg.ServerID, Answer: &linkpb.Answer_Term{Term: r.cfg.Raft.Term()}}}
			return
		}
		all.Go(func() { answers <- answer{to, r.askWhoLeads(ctx, to)} })
	}
	for _, to := range addresses {
		ask(to)
	}
	p := &poll{asked: len(asked)}
	if voters == 0 {
		voters = p.asked
	}
	named := target{term: above}      // the leader that others name, with the highest term
	answered := make(map[string]bool) // by server id: one server may answer at two addresses
	for received := 0; received < len(asked); received++ {
		x := <-answers
		if x.Answer == nil {
			p.failed = append(p.failed, x.at)
		}
		term := x.GetTerm()
		if !term.GetMember() || answered[x.ServerId] {
			continue
		}
		answered[x.ServerId] = true
		r.noteMember(x.ServerId)
		if !term.Standby {
			p.answered++
		}
		p.voters = max(p.voters, int(term.Voters))
		switch {
		case term.Leading && term.Term > above && term.Term >= p.leader.term:
			p.leader = target{x.at, term.Term}
		case term.Term > named.term || term.Term == named.term && term.Term > above && named.address == "":
			named = target{term.LeaderAddress, term.Term}
			p.named = named.address
			ask(named.address)
		}
		if p.leader.address != "" && p.answered >= voters/2+1 {
			break
		}
	}
	return p
}

// askWhoLeads asks one agent. It returns nil if the agent does not answer or belongs to
// another cluster.
func (r *Router) askWhoLeads(ctx context.Context, to string) *linkpb.Answer {
	a, err := r.cfg.Network.Ask(ctx, to, &linkpb.Question{
		From: r.cfg.Name, Question: &linkpb.Question_Term{Term: &linkpb.Term{}},
	})
	if err != nil || a.ClusterId != r.cfg.ClusterID() {
		return nil
	}
	return a
}

// Voters returns the addresses where a voter may be. If this agent is a Raft member, its
// own address comes first. Then come the other members, both where gossip says they are
// now and where Raft's configuration has them. Last come the agents that may be voters as
// far as gossip knows.
func (r *Router) Voters() []string { return r.addresses(askedMax) }

// addresses is like Voters, but includes at most others agents that gossip shows as running no Raft
// server. Each question costs a TLS handshake, and after an election all agents ask at once.
func (r *Router) addresses(others int) []string {
	seen := make(map[string]bool)
	var out []string
	add := func(address string) {
		if address != "" && !seen[address] && len(out) < askedMax {
			seen[address] = true
			out = append(out, address)
		}
	}
	if r.cfg.Raft.Term().GetMember() {
		add(r.cfg.Address)
	}
	for _, s := range r.cfg.Raft.Servers() {
		if string(s.ID) == r.cfg.ServerID {
			continue // this agent itself; its present address is in the list already
		}
		for _, address := range membership.Addresses(r.cfg.Gossip, string(s.ID), s.Address) {
			add(address)
		}
	}
	for _, m := range r.likelyVoters(others) {
		add(m.Address)
	}
	return out
}

// likelyVoters returns the agents that may be voters as far as gossip knows. First come those that
// have answered as Raft members before, then those that may run Raft, then up to others more. A
// group that is too large is sampled at random.
func (r *Router) likelyVoters(others int) []membership.Member {
	var known, possible, rest []membership.Member
	members := r.cfg.Gossip.Members()
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, m := range members {
		switch {
		case m.Forwarder:
		case r.members[m.ServerID]:
			known = append(known, m)
		case m.MayRunRaft() && m.ClusterID != "":
			// Without a cluster, an agent runs no Raft. If all who join at the same time asked each other,
			// their TLS handshakes would grow with the square of their number.
			possible = append(possible, m)
		default:
			rest = append(rest, m)
		}
	}
	return slices.Concat(known, sample(possible, askedMax-len(known)), sample(rest, others))
}

// sample returns at most n of the members. It may change their order.
func sample(members []membership.Member, n int) []membership.Member {
	if len(members) <= n {
		return members
	}
	rand.Shuffle(len(members), func(i, j int) { members[i], members[j] = members[j], members[i] })
	return members[:max(n, 0)]
}

// noteMember notes that a server has said that it is a Raft member.
func (r *Router) noteMember(serverID string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.members == nil || len(r.members) >= askedMax {
		r.members = make(map[string]bool)
	}
	r.members[serverID] = true
}
