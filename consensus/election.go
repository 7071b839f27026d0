package consensus

import (
	"context"
	"math"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// Raft counts every vote that a candidate is given. Here a vote counts only if the voter's log can
// be relied on (see Memory). The candidate asks the voter about that on the goroutine that waits
// for the vote anyway, so nothing else is delayed.

// RequestPreVote asks a voter whether this server could win an election. Here a server also finds
// out whether its own log is good enough to be a candidate. It sends no question while it leaves
// the election to the others (see giveup.go): the empty answer counts as a no.
func (t transport) RequestPreVote(id raft.ServerID, to raft.ServerAddress, q *raft.RequestPreVoteRequest, a *raft.RequestPreVoteResponse) error {
	end := LogEnd{q.LastLogTerm, q.LastLogIndex}
	own := make(chan Memory, 1)
	if !t.node.spawn(func() { own <- t.node.CheckMemory(context.Background(), end) }) {
		return ErrClosed
	}
	var err error
	if !t.node.yields.Load() {
		err = t.preVoting.RequestPreVote(id, to, q, a)
	}
	theirs := MemoryDoubted
	if err == nil && a.Granted {
		theirs = t.node.memoryOf(id, to, end)
	}
	ours := <-own
	if ours == MemoryDoubted || theirs == MemoryDoubted {
		a.Granted = false
		return err
	}
	unverified := ours == MemoryBestKnown || theirs == MemoryBestKnown
	if t.node.memory.preVotes.winsUnverified(id, q.Term, unverified, t.node.majority(), t.node.cfg.ElectionTimeout) {
		if unused := t.node.unusedTerm(q.Term); unused != q.Term {
			a.Term, a.Granted = unused, false // raft adopts the later term and starts a new election
		}
	}
	return err
}

// RequestVote is called after enough pre-votes were granted, or after a leader that
// transfers its leadership has told this server that it has the whole log, or after the
// leader has died (deadleader.go).
func (t transport) RequestVote(id raft.ServerID, to raft.ServerAddress, q *raft.RequestVoteRequest, a *raft.RequestVoteResponse) error {
	if !t.node.LogVerified() {
		t.node.memory.unverifiedTerm.Store(q.Term)
	}
	err := t.preVoting.RequestVote(id, to, q, a)
	if err != nil || !a.Granted {
		return err
	}
	switch t.node.memoryOf(id, to, LogEnd{q.LastLogTerm, q.LastLogIndex}) {
	case MemoryDoubted:
		a.Granted = false
	case MemoryBestKnown:
		if q.LeadershipTransfer && q.LastLogTerm <= t.node.leaderDied.Load() {
			a.Granted = false // no leader transfers: see deadleader.go
			return nil
		}
		t.node.memory.unverifiedTerm.Store(q.Term) // this must be stored before raft counts the vote
	}
	return nil
}

// memoryOf asks a voter whether the vote that it just gave counts. If the voter does not
// answer, its vote does not count; it will soon be asked for its vote again.
func (n *Node) memoryOf(id raft.ServerID, at raft.ServerAddress, end LogEnd) Memory {
	ctx, cancel := context.WithTimeout(context.Background(), n.cfg.ElectionTimeout)
	defer cancel()
	a, err := n.cfg.Asker.AskVoter(ctx, id, string(at), &end)
	if err != nil {
		return MemoryDoubted
	}
	return a.Memory
}

// majority returns how many voters are a majority.
func (n *Node) majority() int {
	servers, err := n.Servers()
	if err != nil {
		return math.MaxInt // it is stopping
	}
	voters := 0
	for _, s := range servers {
		if s.Voter {
			voters++
		}
	}
	return voters/2 + 1
}

// preVotes records the pre-votes that this server was given for one term.
type preVotes struct {
	mu    sync.Mutex // guards the rest
	term  uint64
	given map[raft.ServerID]preVote
}

type preVote struct {
	at         time.Time
	unverified bool
}

// winsUnverified records a pre-vote. It returns true if two things hold: the pre-votes that are not
// older than maxAge, together with this server's own, are a majority, and at least one server among
// them has not verified its log.
func (p *preVotes) winsUnverified(by raft.ServerID, term uint64, unverified bool, majority int, maxAge time.Duration) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.term != term {
		p.term, p.given = term, make(map[raft.ServerID]preVote)
	}
	now := time.Now()
	p.given[by] = preVote{now, unverified}
	votes := 1
	for _, v := range p.given {
		if now.Sub(v.at) <= maxAge {
			votes++
			unverified = unverified || v.unverified
		}
	}
	return unverified && votes >= majority
}
