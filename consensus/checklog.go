package consensus

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"
)

// unverifiedTimeouts is how many election timeouts a server with an unverified log (see verification.go)
// withholds its vote at most for each reason, so that a server with a newer log can win. For a newer
// log, it waits ten times Node.electionTime instead, which is longer on slow disks, unless that server's
// own disk is too slow to win (mayWin).
const unverifiedTimeouts = 10

// CheckLog reports whether this server's vote counts for a candidate. If this server's log is unverified (it
// may have lost entries in a disk restore), the vote counts if a majority of the candidate's voters answers,
// and no voter has a newer log than the candidate. The candidate then has any entry that only this server
// has lost. (Voters that hear from a leader refuse a candidate anyway.)
func (n *Node) CheckLog(ctx context.Context, c Candidate) LogStatus {
	switch {
	case n.LogVerified():
		return LogVerified
	case !n.started.Load():
		return LogUnknown // raft is starting
	}
	return n.statusAfterTimeouts(n.compareLogs(ctx, c))
}

// logCheck has the two conditions for an unverified vote.
type logCheck struct {
	noLongerLog, majority bool
	electionTime          time.Duration
}

// statusAfterTimeouts waives each condition after unverifiedTimeouts, because it could block elections forever: the
// server with the newer log may be unable to win, or the network may be partitioned.
func (n *Node) statusAfterTimeouts(d logCheck) LogStatus {
	if !d.noLongerLog && n.verification.longerLog.mustWait(unverifiedTimeouts*d.electionTime) {
		return LogSuspect
	}
	if !d.majority && n.verification.fewVoters.mustWait(unverifiedTimeouts*n.cfg.ElectionTimeout) {
		return LogSuspect
	}
	return LogBestKnown
}

// compareLogs asks the other members where their logs end. The configurations of this server and of the
// candidate may both be out of date. So it asks the members of both, and a server also counts as a voter
// if it says that it is one.
func (n *Node) compareLogs(ctx context.Context, c Candidate) logCheck {
	own, _ := n.Servers() // none if the node is closing
	if len(c.Members) == 0 {
		c.Members = own
	}
	members := slices.Clone(c.Members)
	for _, s := range own {
		if !slices.ContainsFunc(c.Members, func(m Server) bool { return m.ID == s.ID }) {
			members = append(members, Server{ID: s.ID, Address: s.Address}) // no Voter, so that it does not count for the majority
		}
	}
	answers := n.askMembers(ctx, members, n.farthest(), n.verification.fewVoters.isOver(unverifiedTimeouts*n.cfg.ElectionTimeout))
	d := logCheck{noLongerLog: true, majority: n.majorityAnswered(members, answers), electionTime: n.electionTime(answers, "")}
	for id, a := range answers {
		isVoter := hasVoter(c.Members, id) || !a.Standby
		mayWin := n.mayWin(id, a.DiskDelay, unverifiedTimeouts*n.electionTime(answers, id))
		if isVoter && a.LogEnd.Compare(c.LogEnd) > 0 && mayWin {
			d.noLongerLog = false
		}
	}
	return d
}

// slowDisks has the voters whose latest answers all named a disk that is too slow to win.
type slowDisks struct {
	mu   sync.Mutex // guards seen
	seen map[ServerID]period
}

type period struct{ first, last time.Time }

// forget is called while there is a leader, so that each election judges the disks anew.
func (d *slowDisks) forget() {
	d.mu.Lock()
	defer d.mu.Unlock()
	clear(d.seen)
}

// mayWin records a voter's disk delay, and reports whether a newer log of that voter is worth waiting for. It is
// not once its disk has been too slow for patience. That is as long as the wait would be if this voter were fast, so
// a stalled write never makes the wait shorter than that.
func (n *Node) mayWin(id ServerID, delay, patience time.Duration) bool {
	disks, now, timeout := &n.verification.slowDisks, time.Now(), n.cfg.ElectionTimeout
	disks.mu.Lock()
	defer disks.mu.Unlock()
	if syncsPerVote*delay < ballotTimeouts*timeout {
		delete(disks.seen, id)
		return true
	}
	// The pause between two answers can be a whole ballot. A much longer one says nothing about the disk.
	maps.DeleteFunc(disks.seen, func(_ ServerID, p period) bool { return now.Sub(p.last) > lateTimeouts*timeout })
	slow, known := disks.seen[id]
	if !known {
		slow.first = now
	}
	slow.last = now
	if disks.seen == nil {
		disks.seen = make(map[ServerID]period)
	}
	disks.seen[id] = slow
	return now.Sub(slow.first) < patience
}

// majorityAnswered reports whether most of the voters among servers have answered. This server needs no answer.
func (n *Node) majorityAnswered(servers []Server, answers map[ServerID]Voter) bool {
	voters, answered := 0, 0
	for _, s := range servers {
		if !s.Voter {
			continue
		}
		voters++
		if _, ok := answers[s.ID]; ok || s.ID == n.cfg.ServerID {
			answered++
		}
	}
	return answered > voters/2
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

// askMembers asks the other servers in parallel where their logs end. It waits a quarter of an
// election timeout for all answers, or as long as this round trip needs. After that it waits only for
// a majority of the voters (or, if hurry is set, no longer). The overall limit is one election timeout.
func (n *Node) askMembers(ctx context.Context, servers []Server, trip time.Duration, hurry bool) map[ServerID]Voter {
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
	asked := 0
	for _, s := range servers {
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
	for asked > 0 && !(passed && (hurry || n.majorityAnswered(servers, out))) {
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
