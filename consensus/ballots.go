package consensus

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// This file gives an election as much time as it needs. The library gives up after one to two election
// timeouts, and begins again with the same limit. Votes that take longer would then never count.
//
// So a candidate restarts the library's timer while there is a reason to expect more votes:
//
//   - Its own vote is still being written, or a voter says that it is writing one, and no majority with fast
//     disks has answered.
//   - A voter answered an earlier ballot too late, whatever the cause. It now gets the time that it needed.
//
// No timer gets longer, and late answers are forgotten once there is a leader. So nothing stays slow when
// the cause has gone.
//
// The question whether a vote counts keeps its limit of one election timeout (election.go). A voter that needs
// longer could not keep a leader's lease either, and would miss the search for a newer log (checklog.go).

const (
	// ballotTimeouts is for how many election timeouts a ballot is prolonged at most.
	ballotTimeouts = 10
	// lateTimeouts is for how many election timeouts a late answer is remembered at most.
	lateTimeouts = 3 * ballotTimeouts
	// checksPerTimeout is how often in an election timeout a candidate looks for a reason to wait.
	checksPerTimeout = 4
	// ballotsKept allows for a request that begins only after the next ballot has, as after a pause of the process.
	ballotsKept = 4
)

// ballots has this server's latest attempts to win an election.
type ballots struct {
	timeout time.Duration // Config.ElectionTimeout

	mu     sync.Mutex // guards the rest, and the fields of each ballot
	latest []*ballot  // the newest is last
	late   map[ServerID]lateAnswer
}

// ballot is one request to all other voters, for their pre-votes or for their votes.
type ballot struct {
	request  any // the library gives the same pointer to each call
	began    time.Time
	open     []Server // the voters whose answers are outstanding
	answered []Server
	// prolonged is true while there is a reason to wait. failed is true once the library has given up.
	prolonged, failed bool
	preVotes          tally
}

type lateAnswer struct {
	took time.Duration
	at   time.Time
}

func (b *ballot) isPreVote() bool {
	_, is := b.request.(*raft.RequestPreVoteRequest)
	return is
}

// joinBallot returns the ballot of a request that is about to be sent to a voter. Call ballots.ended after it.
func (n *Node) joinBallot(request any, id ServerID, at raft.ServerAddress) *ballot {
	bs := &n.ballots
	bs.mu.Lock()
	defer bs.mu.Unlock()
	i := slices.IndexFunc(bs.latest, func(b *ballot) bool { return b.request == request })
	if i < 0 {
		b := &ballot{request: request, began: time.Now()}
		if last := bs.newest(); last != nil && b.isPreVote() {
			last.failed = true
		}
		bs.latest = append(bs.latest[max(len(bs.latest)+1-ballotsKept, 0):], b)
		i = len(bs.latest) - 1
		n.spawn(func() { n.prolong(b) })
	}
	b := bs.latest[i]
	b.open = append(b.open, Server{ID: id, Address: string(at)})
	return b
}

// newest returns nil if there was no ballot yet. The caller holds mu.
func (bs *ballots) newest() *ballot {
	if len(bs.latest) == 0 {
		return nil
	}
	return bs.latest[len(bs.latest)-1]
}

// ended records that a request has ended, with an answer or with an error.
func (bs *ballots) ended(b *ballot, id ServerID, err error) {
	bs.mu.Lock()
	defer bs.mu.Unlock()
	if i := slices.IndexFunc(b.open, func(s Server) bool { return s.ID == id }); i >= 0 && err == nil {
		b.answered = append(b.answered, b.open[i])
	}
	b.open = slices.DeleteFunc(b.open, func(s Server) bool { return s.ID == id })
	if b.failed && err == nil {
		bs.late[id] = lateAnswer{max(bs.late[id].took, min(time.Since(b.began), ballotTimeouts*bs.timeout)), time.Now()}
	}
}

// count adds a pre-vote that counts to its ballot's tally, and returns the last word on it.
func (bs *ballots) count(b *ballot, v verdict, majority int, termUnused bool) verdict {
	bs.mu.Lock()
	defer bs.mu.Unlock()
	b.preVotes, v = b.preVotes.add(v, majority, termUnused)
	return v
}

// forgetLate is called while there is a leader. Whatever made answers late has then gone.
func (bs *ballots) forgetLate() {
	bs.mu.Lock()
	defer bs.mu.Unlock()
	clear(bs.late)
}

// extraTime returns how much more time than usual a voter gets.
func (bs *ballots) extraTime(id ServerID) time.Duration { return bs.extraTimes()[id] }

// extraTimes returns the extra time of each voter that gets any.
func (bs *ballots) extraTimes() map[ServerID]time.Duration {
	bs.mu.Lock()
	defer bs.mu.Unlock()
	extra := make(map[ServerID]time.Duration)
	for voter, a := range bs.late {
		if time.Since(a.at) > lateTimeouts*bs.timeout {
			delete(bs.late, voter)
		} else {
			extra[voter] = a.took
		}
	}
	return extra
}

// prolong keeps a ballot open while more votes can be expected.
func (n *Node) prolong(b *ballot) {
	bs := &n.ballots
	for n.pause(bs.timeout/checksPerTimeout) && n.started.Load() {
		bs.mu.Lock()
		current, open, answered := bs.newest() == b, slices.Clone(b.open), slices.Clone(b.answered)
		bs.mu.Unlock()
		current = current && n.State() == raft.Candidate && time.Since(b.began) < ballotTimeouts*bs.timeout
		waits := current && (n.raft.StoresOwnVote() || n.expectsAnswer(open, answered, b.began))
		bs.mu.Lock()
		b.prolonged = waits
		bs.mu.Unlock()
		if !current {
			return
		}
		if waits {
			if err := n.raft.RestartElectionTimer(); err != nil {
				n.log.Warn("cannot give an election more time", "error", err)
			}
		}
	}
}

// expectsAnswer reports whether one of these voters, which were asked at the given time, is only slow,
// and worth the wait.
func (n *Node) expectsAnswer(voters, answered []Server, asked time.Time) bool {
	if slices.ContainsFunc(voters, func(s Server) bool { return time.Since(asked) < n.ballots.extraTime(s.ID) }) {
		return true
	}
	for _, a := range n.askMembers(context.Background(), voters, n.farthest(), true) {
		if a.Electing && a.DiskDelay < diskDelayMax {
			return !n.isFastMajority(answered)
		}
	}
	return false
}

// isFastMajority reports whether this server and these voters are a majority with fast disks. If they have
// split the vote, another election among them ends sooner than a slow voter's write.
func (n *Node) isFastMajority(voters []Server) bool {
	if n.DiskDelay() >= fastDisk || len(voters)+1 < n.majority() {
		return false
	}
	fast := 1
	for _, a := range n.askMembers(context.Background(), voters, n.farthest(), true) {
		if a.DiskDelay > 0 && a.DiskDelay < fastDisk { // 0: not measured yet
			fast++
		}
	}
	return fast >= n.majority()
}

// Electing reports whether this server takes part in a slow election that has not ended: it is storing a
// vote, or it is a candidate that waits for one. Its pre-vote then counts for nobody. Otherwise a voter with
// a fast disk would time out, and cancel the election with one of its own, again and again.
func (n *Node) Electing() bool {
	n.ballots.mu.Lock()
	b := n.ballots.newest()
	waits := b != nil && b.prolonged && len(b.open) > 0 && !b.isPreVote()
	n.ballots.mu.Unlock()
	return waits || n.raft.Voting()
}

const (
	// syncsPerVote is how many syncs it takes to store a term and a vote.
	syncsPerVote = 4
	// syncsPerElection is how many syncs an election with unverified votes waits for, one after the other:
	// two for an unused term, and those for the votes.
	syncsPerElection = 2 + syncsPerVote
	// diskDelayMax is the slowest disk with which a ballot can be won in its time.
	diskDelayMax = 2500 * time.Millisecond
	// diskHangsFrom is the delay from which a disk counts as hung. It is above diskDelayMax, so that one slow
	// write does not end the wait for a newer log.
	diskHangsFrom = 2 * diskDelayMax
)

// DiskDelay returns how long a sync takes on this server's disk, or 0 if that is not known.
func (n *Node) DiskDelay() time.Duration {
	if n.cfg.DiskDelay == nil {
		return 0
	}
	return n.cfg.DiskDelay()
}

// electionTime returns how long an attempt to win an election takes with this server and these voters. It
// ignores the delays of the voter except, if that is not "".
func (n *Node) electionTime(voters map[ServerID]Voter, except ServerID) time.Duration {
	delays := []time.Duration{n.DiskDelay()}
	for id, v := range voters {
		if !v.Standby && id != except {
			delays = append(delays, v.DiskDelay)
		}
	}
	var extra time.Duration
	for id, late := range n.ballots.extraTimes() {
		if id != except {
			extra = max(extra, late)
		}
	}
	for _, delay := range delays {
		if delay < diskHangsFrom {
			extra = max(extra, syncsPerElection*min(delay, diskDelayMax))
		}
	}
	return n.cfg.ElectionTimeout + extra
}
