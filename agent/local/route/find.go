package route

import (
	"cmp"
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/raftlock/raftlock/agent/link"
	"github.com/raftlock/raftlock/agent/link/linkpb"
	api "github.com/raftlock/raftlock/api/raftlock/v1"
)

const (
	// farAnswer is how long an answer must take, for a first commit to be over before the next message arrives.
	farAnswer = 20 * time.Millisecond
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

// target is the address and term of a presumed leader. The address may be a link.Detour. The zero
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
	// named is the leader according to other agents. Its address is empty if they know none in that term.
	named target
	// failed lists the addresses that did not answer. useless lists those that refused the question, or
	// have no Raft server.
	failed, useless []string
	// unsent is how many agents were not asked, because this host could not open a connection.
	unsent int
	// noLink is true if the leader answered the poll, but connecting to it failed.
	noLink bool
	// partial is true if only the informant was polled, so answered says nothing about the quorum.
	partial bool
}

// search is the routing goroutine's state, which persists across reconnects.
type search struct {
	*Router
	links uint64 // the number of the latest connection attempt
	// dialTimeout is the timeout for the next attempt if the latest one has timed out, or else 0.
	dialTimeout time.Duration
	// next is the leader to try next: one found during the previous link, or the hint from an agent
	// that refused a link.
	next target
	// term is the term of the last link's leader. relinks counts how often a link in that
	// term was replaced because the leader answered no heartbeats.
	term    uint64
	relinks int
	// forgottenAt is when awaitForgotten last replaced a link.
	forgottenAt time.Time
	// returnedAt is when awaitDirectPath last ended a detour, and answersNeeded how many it waited for.
	returnedAt    time.Time
	answersNeeded int
	// voters is the number of voters, as last reported; 0 means that no agent has
	// reported it yet. silent counts the polls in a row in which no majority of the
	// voters answered.
	voters int
	silent int
	// failingSince is when the leader or the voters became unreachable, or zero.
	failingSince  time.Time
	failureLogged bool
}

// ask polls for the leader, and stores the voter count from the answers. Gossip cannot supply that
// count, because it may have dropped dead voters.
func (s *search) ask(ctx context.Context) *poll {
	s.voters = max(s.voters, int(s.cfg.Raft.Term().GetVoters()))
	others := 0
	if s.silent >= roundsWithoutQuorum {
		others = othersAsked
	}
	p := s.askInformant(ctx, 0)
	if p == nil {
		p = s.findLeader(ctx, s.addresses(others), s.voters, 0)
	}
	if p.voters != 0 {
		s.voters = p.voters
	}
	if p.leader.address == "" && (others > 0 || p.named.address == s.cfg.Address) {
		s.checkOwnAddress(ctx)
	}
	return p
}

// reportNoLeader tells the sessions why no leader is reached: NO_LEADER or NO_QUORUM. It
// is called after a poll that led to no link, and while the linked leader answers no
// heartbeats.
func (s *search) reportNoLeader(p *poll) {
	voters := cmp.Or(s.voters, p.asked) // an agent that has just started knows no voters
	if p.answered >= voters/2+1 {
		s.silent = 0
	} else if !p.partial {
		s.silent++
	}
	reach := api.Reason_REASON_NO_LEADER
	if s.silent >= roundsWithoutQuorum && p.answered+p.unsent <= voters/2 { // whoever was not asked may be up
		reach = api.Reason_REASON_NO_QUORUM
	}
	s.cfg.Sessions.SetReach(reach)
	s.noteUnreached(p.failure(s.silent == 0))
}

// findLeader polls other agents, and returns the one that claims leadership in the highest term. A
// deposed leader may still claim it too, so findLeader waits until a majority of the voters has
// answered, or no more answers can come. voters is the known voter count; if it is 0, the number of
// agents asked is used.
//
// If an agent names another server as leader, in a term greater than above, findLeader asks that
// server too. The hint alone is not trusted: the server must claim the leadership itself. If it
// stays silent, it is also asked by a detour (detour.go).
//
// A far server's claim counts as soon as it has won the vote. It accepts links only after its first
// commit, but that takes about as long as its answer and this agent's hello need to travel.
func (r *Router) findLeader(ctx context.Context, addresses []string, voters int, above uint64) *poll {
	ctx, cancel := context.WithCancel(ctx)
	type answer struct {
		at string
		reply
	}
	var all sync.WaitGroup
	defer all.Wait()
	defer cancel()
	answers := make(chan answer, askedMax+1)
	asked, began := make(map[string]bool), time.Now()
	ask := func(to string) {
		if to == "" || asked[to] || len(asked) > askedMax {
			return
		}
		asked[to] = true
		if r.IsOwn(to) {
			answers <- answer{to, reply{Answer: &linkpb.Answer{ServerId: r.cfg.ServerID, Answer: &linkpb.Answer_Term{Term: r.cfg.Raft.Term()}}}}
			return
		}
		all.Go(func() { answers <- answer{to, r.asker.ask(ctx, to)} })
	}
	for _, to := range addresses {
		ask(to)
	}
	p := &poll{asked: len(asked), named: target{term: above}}
	voters = cmp.Or(voters, p.asked)
	answered := make(map[string]bool) // by server id: one server may answer at two addresses
	for received := 0; received < len(asked); received++ {
		x := <-answers
		if x.Answer == nil && !link.IsDetour(x.at) {
			p.failed = append(p.failed, x.at)
			if x.unsent {
				p.unsent++
			}
		}
		term := x.GetTerm()
		if x.refused || x.Answer != nil && !term.GetMember() {
			p.useless = append(p.useless, x.at)
		}
		if !term.GetMember() || answered[x.ServerId] {
			continue
		}
		answered[x.ServerId] = true
		if r.IsOwn(x.at) { // askWhoLeads has noted the others
			r.noteMember(x.ServerId)
		}
		if !term.Standby {
			p.answered++
		}
		p.voters = max(p.voters, int(term.Voters))
		claims := term.Leading || term.LeaderId == x.ServerId && time.Since(began) >= farAnswer
		switch {
		case claims && term.Term > above && term.Term >= p.leader.term:
			p.leader = target{x.at, term.Term}
		case term.Term > p.named.term || term.Term == p.named.term && term.Term > above && p.named.address == "":
			p.named = target{term.LeaderAddress, term.Term}
			ask(p.named.address)
		}
		if p.leader.address != "" && p.answered >= voters/2+1 {
			break
		}
		if term.Relay.GetTerm() > max(above, p.leader.term) && !link.IsDetour(x.at) {
			ask(term.Relay.LeaderAddress)
			ask(r.detourToTry(x.at, x.reply))
		}
	}
	// This server may have won while the answers were on their way.
	if own := r.cfg.Raft.Term(); own.GetLeading() && own.Term > max(above, p.leader.term) {
		r.addressTaken.Store(false)
		p.leader = target{r.cfg.Address, own.Term}
	}
	return p
}

var errOtherCluster = errors.New("the agent belongs to another cluster")

// askWhoLeads asks one agent, and waits for its answer until ctx ends.
func (r *Router) askWhoLeads(ctx context.Context, to string) (*linkpb.Answer, error) {
	a, err := r.cfg.Network.Ask(ctx, to, &linkpb.Question{
		From: r.cfg.Name, Question: &linkpb.Question_Term{Term: &linkpb.Term{}},
	})
	if err == nil && a.ClusterId != r.cfg.ClusterID() {
		return nil, errOtherCluster
	}
	if a.GetTerm().GetMember() { // also if the poll is over: a slow host should know, and ask, all voters
		r.noteMember(a.ServerId)
	}
	return a, err
}

// Voters returns the addresses of possible voters, in this order: this agent if it is a Raft
// member, the other members (at both their gossiped and their configured address), and other
// candidates from gossip.
func (r *Router) Voters() []string { return r.addresses(askedMax) }

// addresses is like Voters, but others limits how many agents without a Raft server (according to
// gossip) are included. Each request costs a TLS handshake, and after an election all agents ask at
// once.
func (r *Router) addresses(others int) []string {
	seen := make(map[string]bool)
	var out []string
	add := func(address string) {
		if address != "" && !seen[address] && len(out) < askedMax {
			seen[address] = true
			out = append(out, address)
		}
	}
	if r.cfg.Raft.Term().GetMember() || r.addressTaken.Load() {
		add(r.cfg.Address)
	}
	for _, address := range r.cfg.Raft.OtherMembers() {
		add(address)
	}
	for _, m := range r.likelyVoters(r.cfg.Gossip.Agents(), others) {
		add(m.Address)
	}
	return out
}

// likelyVoters returns possible voters from gossip: first agents that have answered as Raft
// members, then agents that may run Raft, then a sample of the rest, whose size is limited by
// others. A group that is too large is sampled at random.
func (r *Router) likelyVoters(members []Agent, others int) []Agent {
	var known, possible, rest []Agent
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, m := range members {
		switch {
		case m.Forwarder:
		case r.members[m.ServerID]:
			known = append(known, m)
		case !m.NoRaft && m.ClusterID != "":
			// Agents without a cluster are excluded, because they run no Raft server. Polling them
			// would cost a quadratic number of TLS handshakes when many agents join at once.
			possible = append(possible, m)
		default:
			rest = append(rest, m)
		}
	}
	return slices.Concat(known, sample(possible, askedMax-len(known)), sample(rest, others))
}

// sample returns at most n of the members. It may change their order.
func sample(members []Agent, n int) []Agent {
	if len(members) <= n {
		return members
	}
	rand.Shuffle(len(members), func(i, j int) { members[i], members[j] = members[j], members[i] })
	return members[:max(n, 0)]
}

// noteMember remembers a server that answered as a Raft member.
func (r *Router) noteMember(serverID string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.members == nil || len(r.members) >= askedMax {
		r.members = make(map[string]bool)
	}
	r.members[serverID] = true
}
