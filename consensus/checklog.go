package consensus

import (
	"context"
	"sync"
	"time"
)

// unverifiedTimeouts is how many election timeouts a server with an unverified log (see verification.go)
// withholds its vote at most for each reason, so that a server with a newer log can win.
const unverifiedTimeouts = 10

// CheckLog reports whether this server's vote counts for a candidate whose log ends at the given
// entry. If this server's log is unverified (it may have lost entries in a disk restore), it asks
// all other voters where their logs end. The vote counts if a majority, including this server,
// answers and no answer shows a newer log than the candidate's. The candidate then has any entry
// that only this server has lost. (Voters that hear from a leader refuse a candidate anyway.)
//
// Each of the two conditions is waived after unverifiedTimeouts, because it could block elections
// forever: the server with the newer log may be unable to win, or the network may be partitioned.
func (n *Node) CheckLog(ctx context.Context, candidate LogEnd) LogStatus {
	switch {
	case n.LogVerified():
		return LogVerified
	case !n.started.Load():
		return LogSuspect // raft is starting
	}
	servers, err := n.Servers()
	if err != nil {
		return LogSuspect // the node is closing
	}
	limit := unverifiedTimeouts * n.cfg.ElectionTimeout
	answers := n.askVoters(ctx, servers, n.farthest(), n.verification.fewVoters.isOver(limit))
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
	if longerLog && n.verification.longerLog.mustWait(limit) || inReach <= voters/2 && n.verification.fewVoters.mustWait(limit) {
		return LogSuspect
	}
	return LogBestKnown
}

// reasonToWait measures how long this server has withheld its vote for one reason.
type reasonToWait struct {
	mu sync.Mutex // guards the rest
	// since is when the reason was first seen, and last is when it was last seen.
	since, last time.Time
}

// mustWait records that the reason applies now, and reports whether to keep withholding the vote:
// true until limit has passed. The timer restarts if the reason was last seen more than limit ago,
// as after a long partition.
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

// isOver reports whether the reason has lasted for at least limit, and was seen within the last
// limit.
func (r *reasonToWait) isOver(limit time.Duration) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	now := time.Now()
	return now.Sub(r.last) <= limit && now.Sub(r.since) >= limit
}

// askVoters asks all other voters in parallel where their logs end. It waits a quarter of an
// election timeout for all answers, or as long as this round trip needs. After that it waits only for
// a majority (or, if hurry is set, no longer). The overall limit is one election timeout.
func (n *Node) askVoters(ctx context.Context, servers []Server, trip time.Duration, hurry bool) map[ServerID]Voter {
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
	allDue, passed := time.After(max(n.cfg.ElectionTimeout/4, trip*3/2)), false
	for asked > 0 && !(passed && (hurry || len(out)+1 > voters/2)) {
		select {
		case a := <-answers:
			asked--
			if a.error == nil {
				out[a.ServerID] = a.Voter
			}
		case <-allDue:
			passed = true
		}
	}
	return out
}
