package consensus

import (
	"context"
	"slices"
	"sync"
	"time"
)

// Normally voters notice only after a heartbeat timeout that their leader is gone. But when a
// process dies, its kernel closes its connections at once, and refuses new ones. So an agent whose
// link to the leader breaks asks it whether it still leads. If the connection is refused, or the
// answer is no, the agent's voter need not wait. A firewall refuses connections too, maybe only
// those of one host. So a majority of the voters must get the same result.
//
// Raft has only one message that starts an election at once: the last one of a leadership transfer.
// The others then vote although they still know a leader. All other rules for votes are the same as
// in every election. So if the majority is wrong, the only cost is one needless election.
//
// Such an election has no pre-vote, which is the step that moves to an unused term if a deciding
// voter has not verified its log (newterm.go). So only the votes of servers with a verified log
// count (RequestVote).

// If two voters started an election at the same time, the votes could split. So each voter waits
// ElectionTimeout/turnsPerTimeout for every voter that should go before it.
//
// But the order is not certain. The dead leader's last entry may still be on its way to a disk
// while the voters ask each other how long their logs are, and then two of them think that they
// come first. So each voter also waits ElectionTimeout/placesPerTimeout for every voter before it
// in the list of members. That is long enough to store a vote and send it.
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

// finding records when this server found that the leader of a term was gone. It is valid for one
// ElectionTimeout, so that short faults of different hosts do not add up to a majority.
type finding struct {
	term uint64
	at   time.Time
}

// majorityMisses reports whether a majority of the voters, including this one, reports before ctx
// ends that the leader of the term is gone. The others find out at about the same time, so it asks
// them again after a short pause.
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

// mayReplace returns this server's term, and whether it may start an election at once if the given
// server is gone. That requires that the given server is the leader as far as this server knows,
// that this server has verified its log, and that it has not just given up a leadership.
func (n *Node) mayReplace(leader ServerID) (term uint64, ok bool) {
	term = n.raft.CurrentTerm()
	_, id := n.raft.LeaderWithID()
	return term, id == leader && id != "" && id != n.cfg.ServerID && !n.yields.Load() && n.LogVerified()
}

// replace makes this server a candidate when it is its turn, unless another voter is faster. If
// silent is true, the only proof is that the leader is silent.
func (n *Node) replace(ctx context.Context, leader ServerID, term uint64, silent bool) {
	wait, starts := n.turn(ctx, leader, term, silent)
	if !starts || !n.pause(wait) {
		return
	}
	if now, ok := n.mayReplace(leader); !ok || now != term || silent && !n.leaderIsSilent() {
		return
	}
	n.log.Info("a majority of the voters has lost the leader; starting an election early", "term", term)
	n.leaderDied.Store(term)
	if err := n.raft.StartElection(); err != nil {
		n.log.Warn("cannot start an election at once", "error", err)
	}
}

// turn returns how long this server should wait before it starts an election. Voters with a newer
// log go first; among equal logs, the order of the list of members decides. Voters that no longer
// follow the leader are skipped: they may be candidates already, and Raft cannot restart a
// candidate's election.
//
// It returns false if this server should not start an election, because it is not a voter, or
// because too few of the others answer. If silent is true, an answer counts only if that voter has
// not heard from this term's leader either.
func (n *Node) turn(ctx context.Context, leader ServerID, term uint64, silent bool) (wait time.Duration, starts bool) {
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
	limit := n.cfg.ElectionTimeout
	return time.Duration(turn)*limit/turnsPerTimeout + time.Duration(place)*limit/placesPerTimeout, true
}
