package consensus

import (
	"context"
	"sync"
	"time"
)

// unverifiedTimeouts is how long a server that has not verified its log leaves an election to servers
// with a newer log, as a number of election timeouts.
const unverifiedTimeouts = 10

// CheckMemory says whether this server's vote counts for a candidate whose log ends at the given
// entry. If this server has not verified its log, it asks all other voters where their logs end.
// Its vote counts on two conditions: the voters that answer are a majority together with this
// server, and none of them has a newer log than the candidate. Then the candidate's log also has
// every entry that only this server has forgotten. (Voters that hear from a leader refuse a
// candidate anyway.)
//
// Either condition could block elections for ever: a server may have a newer log but be unable to
// win an election, or the network may let only few servers reach each other. So this server insists
// on each condition only for a limited time (unverifiedTimeouts).
func (n *Node) CheckMemory(ctx context.Context, candidate LogEnd) Memory {
	switch {
	case n.LogVerified():
		return MemoryWhole
	case !n.started.Load():
		return MemoryDoubted // raft is starting
	}
	servers, err := n.Servers()
	if err != nil {
		return MemoryDoubted // it is stopping
	}
	limit := unverifiedTimeouts * n.cfg.ElectionTimeout
	answers := n.askVoters(ctx, servers, n.memory.fewVoters.isOver(limit))
	voters, inReach, longerLog := 0, 0, false
	for _, s := range servers {
		if !s.Voter {
			continue
		}
		voters++
		if s.ID == n.cfg.ServerID {
			inReach++
			continue
		}
		a, ok := answers[s.ID]
		longerLog = longerLog || a.LogEnd.Compare(candidate) > 0
		if ok {
			inReach++
		}
	}
	if longerLog && n.memory.longerLog.mustWait(limit) || inReach <= voters/2 && n.memory.fewVoters.mustWait(limit) {
		return MemoryDoubted
	}
	return MemoryBestKnown
}

// reasonToWait measures how long one reason has kept this server's vote from counting.
type reasonToWait struct {
	mu sync.Mutex // guards the rest
	// since is when the reason was first seen, and last is when it was last seen.
	since, last time.Time
}

// mustWait records that the reason exists now. It reports whether this server should
// still leave the election to others: it does so for at most the given time. If the
// reason was not seen for longer than that, the time starts again from zero, because this
// server may have been running for long but cut off from the others.
func (r *reasonToWait) mustWait(limit time.Duration) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	now := time.Now()
	if now.Sub(r.last) > limit {
		r.since = now
	}
	r.last = now
	return now.Sub(r.since) < limit
}

// isOver reports whether the time for the reason has run out, and the reason was seen recently.
func (r *reasonToWait) isOver(limit time.Duration) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	now := time.Now()
	return now.Sub(r.last) <= limit && now.Sub(r.since) >= limit
}

// askVoters asks all other voters at once. It waits a quarter of an election timeout for all of
// them. After that it returns as soon as a majority has answered: distant hosts need longer, and a
// dead host never answers. If hurry is true, it does not wait for a majority. It never waits longer
// than one election timeout.
func (n *Node) askVoters(ctx context.Context, servers []Server, hurry bool) map[ServerID]Voter {
	type answer struct {
		ServerID
		Voter
		error
	}
	answers := make(chan answer, len(servers))
	var asking sync.WaitGroup
	defer asking.Wait()
	ctx, cancel := context.WithTimeout(ctx, n.cfg.ElectionTimeout)
	defer cancel()
	voters, asked := 0, 0
	for _, s := range servers {
		if !s.Voter {
			continue
		}
		voters++
		if s.ID == n.cfg.ServerID {
			continue
		}
		asked++
		asking.Go(func() {
			a, err := n.cfg.Asker.AskVoter(ctx, s.ID, s.Address, nil)
			answers <- answer{s.ID, a, err}
		})
	}
	out := make(map[ServerID]Voter)
	quarter, passed := time.After(n.cfg.ElectionTimeout/4), false
	for asked > 0 && !(passed && (hurry || len(out)+1 > voters/2)) {
		select {
		case a := <-answers:
			asked--
			if a.error == nil {
				out[a.ServerID] = a.Voter
			}
		case <-quarter:
			passed = true
		}
	}
	return out
}
