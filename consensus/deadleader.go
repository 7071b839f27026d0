package consensus

import (
	"cmp"
	"context"
	"math/bits"
	"slices"
	"sync"
	"time"
)

// This file speeds up failover when the leader's process dies, by not waiting for the heartbeat
// timeout. An agent whose link to the leader breaks asks that server whether it still leads. A
// refused connection, or the answer no, means that the leader is gone. Because a firewall can also
// refuse one host's connections, a majority of the voters must agree before an election starts.
//
// The election is started with TimeoutNow, the last message of a leadership transfer, which makes
// the others vote although they still know a leader. All other voting rules apply as usual, so a
// false alarm costs only one needless election.
//
// Such an election skips the pre-vote, and with it the switch to an unused term that protects
// against restored disks (newterm.go). So only the votes of servers with a verified log
// count (verdict.go).

// Voters stagger their elections to avoid a split vote. Each waits ElectionTimeout/turnsPerTimeout
// for every voter ranked ahead of it (see Node.turn). Far voters add tripsPerTurn round trips: the voter
// ahead may notice the loss later, and its request for votes has to arrive.
//
// Two voters may both rank themselves first, if the dead leader's last entry is still being written
// while they compare logs. To break the tie, each also waits ElectionTimeout/placesPerTimeout for
// every voter before it in the member list. That is long enough to send a request for votes, which
// waits for no disk (hraft/early_vote.go).
const (
	turnsPerTimeout  = 5
	tripsPerTurn     = 3
	placesPerTimeout = 50
)

// fastDisk is the delay below which disks rank as equally fast.
const fastDisk = 25 * time.Millisecond

// diskClass puts a delay into a class: below fastDisk, below twice that, below four times that, and so on.
func diskClass(delay time.Duration) int { return bits.Len64(uint64(delay / fastDisk)) }

// LeaderLost starts an early election, in the background, if the leader is gone. Call it when this
// agent's link to the leader breaks. hasEnded must report whether the leader of the given term has
// certainly exited or stepped down.
func (n *Node) LeaderLost(leader ServerID, hasEnded func(ctx context.Context, term uint64) bool) {
	n.spawn(func() {
		ctx, cancel := context.WithTimeout(context.Background(), n.cfg.ElectionTimeout+earlyTrips*n.farthest())
		defer cancel()
		term, ok := n.mayReplace(leader)
		if !ok || !hasEnded(ctx, term) {
			return
		}
		n.foundEnded.Store(&finding{term, time.Now()})
		// Both questions travel together, which saves a round trip.
		agreed := make(chan bool, 1)
		go func() { agreed <- n.majorityMisses(ctx, leader, term) }()
		idle := n.awaitAppend()
		wait, starts := n.turn(context.Background(), leader, term, false)
		if <-agreed && idle && starts {
			n.replace(wait, leader, term, false)
		}
	})
}

// awaitAppend waits until the leader's last entries are stored. Until then this server could neither rank its
// log nor become a candidate, and it would miss that another has. It returns false if the disk hangs.
func (n *Node) awaitAppend() bool {
	for began := time.Now(); n.raft.Appending(); {
		if time.Since(began) > n.cfg.ApplyTimeout || !n.pause(catchUpPause) {
			return false
		}
	}
	return true
}

// finding records when this server detected that a term's leader was gone. It expires after one
// ElectionTimeout, so that brief, unrelated faults on different hosts do not add up to a majority.
type finding struct {
	term uint64
	at   time.Time
}

// majorityMisses reports whether a majority of the voters, including this one, agrees that the
// term's leader is gone. It polls the others with backoff until ctx ends, since they may notice a
// moment later.
func (n *Node) majorityMisses(ctx context.Context, leader ServerID, term uint64) bool {
	servers, err := n.Servers()
	if err != nil {
		return false // the node is closing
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

// mayReplace returns the current term, and whether this server may start an early election to
// replace leader. It may if it currently follows leader, has verified its log, and has not just
// stepped down itself.
func (n *Node) mayReplace(leader ServerID) (term uint64, ok bool) {
	term = n.raft.CurrentTerm()
	_, id := n.raft.LeaderWithID()
	return term, id == leader && id != "" && id != n.cfg.ServerID && !n.yields.Load() && n.LogVerified()
}

// replace waits for this server's staggered delay, and then starts an election unless another voter
// already has. silent means that the leader has only stopped sending, and is not known to be dead.
func (n *Node) replace(wait time.Duration, leader ServerID, term uint64, silent bool) {
	if !n.pause(wait) {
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
// log go first, then those with a faster disk, and then the order of the list of members decides. Voters
// that no longer follow the leader are skipped: they may be candidates already, and Raft cannot restart a
// candidate's election.
//
// starts is false if this server is not a voter, or if no majority answers. If silent is true, only
// voters that have not heard from the leader either count towards that majority.
func (n *Node) turn(ctx context.Context, leader ServerID, term uint64, silent bool) (wait time.Duration, starts bool) {
	servers, err := n.Servers()
	if err != nil {
		return 0, false // the node is closing
	}
	servers = slices.DeleteFunc(servers, func(s Server) bool { return s.ID == leader || !s.Voter })
	place := slices.IndexFunc(servers, func(s Server) bool { return s.ID == n.cfg.ServerID })
	if place < 0 {
		return 0, false
	}
	trip := n.electionTrip(leader)
	answers := n.askMembers(ctx, servers, trip, false)
	proofs := 1 // this server counts too
	for _, a := range answers {
		if !silent || a.SilentIn == term {
			proofs++
		}
	}
	if proofs < n.majority() {
		return 0, false
	}
	turn, end, delay := 0, n.LogEnd(), n.DiskDelay()
	byDisk := delay > 0 // only if all have measured their delays, so that all rank alike
	for _, a := range answers {
		byDisk = byDisk && a.DiskDelay > 0
	}
	for i, s := range servers {
		a, ok := answers[s.ID]
		faster := 0
		if byDisk {
			faster = diskClass(delay) - diskClass(a.DiskDelay)
		}
		if ok && a.Leader == leader && cmp.Or(a.LogEnd.Compare(end), faster, place-i) > 0 {
			turn++
		}
	}
	limit := n.cfg.ElectionTimeout
	perTurn := limit/turnsPerTimeout + tripsPerTurn*trip
	return time.Duration(turn)*perTurn + time.Duration(place)*limit/placesPerTimeout, true
}
