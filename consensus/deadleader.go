package consensus

import (
	"context"
	"slices"
	"sync"
	"time"
)

// Normally voters notice only after a heartbeat timeout that their leader is gone. But when a
// process dies, its kernel closes its connections at once, and refuses new ones. So an agent
// whose link to the leader breaks asks it whether it still leads. If the connection is
// refused, or the answer is no, the agent's voter need not wait. A firewall refuses connections
// too, maybe only those of one host. So a majority of the voters has to find the same.
//
// Raft has only one message that starts an election at once: the last one of a leadership
// transfer. The others then vote although they still know a leader. All other rules for votes
// are the same as in every election. So if the majority is wrong, the cluster has an election
// too many, and nothing worse happens.
//
// Such an election has no pre-vote. So nothing finds an unused term if a server decides it
// that doubts its memory (newterm.go). That is why only the votes of servers count that
// trust their memory (RequestVote).

// If two voters stood at the same time, the votes could split. So each waits for those that
// should stand before it: ElectionTimeout, divided by turnsPerTimeout, for each of them.
//
// But the order is not certain. The dead leader's last entry may still be on its way to a
// disk while the voters ask each other how long their logs are, and then two of them think that
// they come first. So each also waits for its place in the list of members:
// ElectionTimeout, divided by placesPerTimeout, for each voter before it. In that time, a vote
// is written to a disk and heard of.
const (
	turnsPerTimeout  = 5
	placesPerTimeout = 50
)

// LeaderLost is called when this agent's link to the leader has broken. hasEnded finds out
// whether the process that led in the given term has certainly ended, or does not lead any
// more. LeaderLost does not wait.
func (n *Node) LeaderLost(leader ServerID, hasEnded func(ctx context.Context, term uint64) bool) {
	n.spawn(func() {
		ctx, cancel := context.WithTimeout(context.Background(), n.cfg.ElectionTimeout)
		defer cancel()
		term, ok := n.mayReplace(leader)
		if !ok || !hasEnded(ctx, term) {
			return
		}
		n.foundEnded.Store(&finding{term, time.Now()})
		if n.majorityMisses(ctx, leader, term) {
			n.replace(ctx, leader, term, false)
		}
	})
}

// finding says that this server found the leader of a term gone, and when. It counts for one
// ElectionTimeout, so that short faults of different hosts do not add up to a majority.
type finding struct {
	term uint64
	at   time.Time
}

// majorityMisses reports whether a majority of the voters, with this one, misses the leader of the term
// before ctx ends. The others find out at about the same time, so it asks them again after a short pause.
func (n *Node) majorityMisses(ctx context.Context, leader ServerID, term uint64) bool {
	servers, err := n.Servers()
	if err != nil {
		return false // it is stopping
	}
	var asking sync.WaitGroup
	defer asking.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	agree := make(chan struct{}, len(servers))
	for _, s := range servers {
		if !s.Voter || s.ID == leader || s.ID == n.cfg.ServerID {
			continue
		}
		asking.Go(func() {
			for pause := time.Millisecond; ; pause += pause / 2 {
				if a, err := n.cfg.Asker.AskVoter(ctx, s.ID, s.Address, nil); err == nil && a.SilentIn == term {
					agree <- struct{}{}
					return
				}
				select {
				case <-time.After(pause):
				case <-ctx.Done():
					return
				}
			}
		})
	}
	for need := n.majority() - 1; need > 0; need-- {
		select {
		case <-agree:
		case <-ctx.Done():
			return false
		case <-n.closing:
			return false
		}
	}
	return true
}

// mayReplace returns this server's term, and whether it may stand at once if the given server is gone:
// that one leads in this term as far as this server knows, and this server can rely on its memory, and
// does not leave the election to others.
func (n *Node) mayReplace(leader ServerID) (term uint64, ok bool) {
	term = n.raft.CurrentTerm()
	_, id := n.raft.LeaderWithID()
	return term, id == leader && id != "" && id != n.cfg.ServerID && !n.yields.Load() && n.trustsMemory()
}

// replace makes this server a candidate when it is its turn, unless another voter is faster. If
// silent is true, the only proof is that the leader is silent.
func (n *Node) replace(ctx context.Context, leader ServerID, term uint64, silent bool) {
	wait, stands := n.turn(ctx, leader, term, silent)
	if !stands || !n.pause(wait) {
		return
	}
	if now, ok := n.mayReplace(leader); !ok || now != term || silent && !n.leaderIsSilent() {
		return
	}
	n.log.Info("the leader is gone: no need to wait for its heartbeats", "term", term)
	n.leaderDied.Store(term)
	if err := n.raft.StandNow(); err != nil {
		n.log.Warn("cannot start an election at once", "error", err)
	}
}

// turn returns how long this server should wait before it stands in an election. First come
// the voters that have more of the log, and of those that have the same, the ones that come
// first in the list of members. Those that do not follow the leader any more have no turn: they
// may be candidates already, and Raft lets no candidate begin anew.
//
// It returns false if this server should not stand at all, because it has no vote, or because too
// few of the others answer. If silent is true, only those answers count that also call the leader
// of this term silent.
func (n *Node) turn(ctx context.Context, leader ServerID, term uint64, silent bool) (wait time.Duration, stands bool) {
	servers, err := n.Servers()
	if err != nil {
		return 0, false // it is stopping
	}
	servers = slices.DeleteFunc(servers, func(s Server) bool { return s.ID == leader || !s.Voter })
	place := slices.IndexFunc(servers, func(s Server) bool { return s.ID == n.cfg.ServerID })
	if place < 0 {
		return 0, false
	}
	answers := n.askVoters(ctx, servers, false)
	proofs := 1 // this server's own
	for _, a := range answers {
		if !silent || a.SilentIn == term {
			proofs++
		}
	}
	if proofs < n.majority() {
		return 0, false
	}
	turn, end := 0, n.LogEnd()
	for i, s := range servers {
		a, ok := answers[s.ID]
		if more := a.LogEnd.Compare(end); ok && a.Leader == leader && (more > 0 || more == 0 && i < place) {
			turn++
		}
	}
	most := n.cfg.ElectionTimeout
	return time.Duration(turn)*most/turnsPerTimeout + time.Duration(place)*most/placesPerTimeout, true
}
