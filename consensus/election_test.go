package consensus

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftlock/raftlock/consensus/hraft"
	"github.com/raftlock/raftlock/consensus/hraft/rafttest"
)

// The tables in this file say when a pre-vote or a vote counts. Each is tried on every combination of its facts,
// and the first row that matches gives the result. The server under test is s0, one of five voters, and it asks
// s1. A server cannot tell a restored disk from a restart, so "restored" stands for both.

// situation is one combination of facts, or a row's pattern for some.
type situation []string

func (s situation) has(facts ...string) bool {
	return slices.ContainsFunc(facts, func(fact string) bool { return slices.Contains(s, fact) })
}

// situations returns each way to take one fact from every group.
func situations(groups ...[]string) []situation {
	all := []situation{nil}
	for _, group := range groups {
		var longer []situation
		for _, s := range all {
			for _, fact := range group {
				longer = append(longer, append(slices.Clone(s), fact))
			}
		}
		all = longer
	}
	return all
}

// row applies if all of its facts hold.
type row struct {
	when situation
	want string
}

// checkTable compares what happens in each situation with the first row that applies.
func checkTable(t *testing.T, table []row, all []situation, try func(*scene) string) {
	t.Helper()
	bubble(t, func(t *testing.T) {
		voter, standby := stoppedRaft(t, raft.Voter), stoppedRaft(t, raft.Nonvoter)
		used := make([]bool, len(table))
		for _, s := range all {
			i := slices.IndexFunc(table, func(r row) bool {
				return !slices.ContainsFunc(r.when, func(fact string) bool { return !s.has(fact) })
			})
			if i < 0 {
				t.Fatalf("no row applies to %q", s)
			}
			used[i] = true
			x := newScene(t, s, voter)
			if s.has(refusesStandby) {
				x.node.raft = standby
			}
			got := try(x)
			close(x.node.closing)
			x.node.tasks.Wait()
			if got != table[i].want {
				t.Fatalf("%q: %s, want: %s", s, got, table[i].want)
			}
		}
		if i := slices.Index(used, false); i >= 0 {
			t.Errorf("the row for %q never applies", table[i].when)
		}
	})
}

const (
	// What becomes of Raft's request.
	steppedDown    = "the candidate has just stepped down"
	requestLost    = "the request fails"
	grants         = "the voter grants it"
	refusesTerm    = "the voter refuses, in a later term"
	refusesLed     = "the voter refuses, and knows a leader"
	refusesLog     = "the voter refuses, and its log is no older"
	refusesNoLog   = "the voter refuses, and reports no log"
	refusesSilent  = "the voter refuses, and answers no question"
	refusesStandby = "the voter refuses, and the candidate is a standby"
	refusesStale   = "the voter refuses, with an older log and no leader"

	// What the voter answers when it is asked whether its vote counts.
	saysNothing   = "it does not say whether that counts"
	saysVerified  = "its log is verified"
	saysBestKnown = "it is restored, and finds no newer log"
	saysSuspect   = "it is restored, and waits for a longer log"
	electing      = "it is in another election"
	notElecting   = "it is in no other election"

	// The log of s0.
	ownVerified = "this server's log is verified"
	ownRestored = "this server is restored"
	ownStarting = "this server is starting"

	// What s0 finds if it asks the members where their logs end.
	noLongerLog     = "a majority answers, and nobody has a longer log"
	longerLog       = "a voter has a longer log"
	longerPromoted  = "a standby that says that it votes has a longer log"
	longerAtStandby = "a standby has a longer log"
	fewAnswer       = "no majority answers"
	waitBegins      = "that is new"
	waitIsOver      = "that has lasted for ten election timeouts"

	// The election.
	ordinaryTerm = "the term is the next one"
	freshTerm    = "the term is the clock's"
	aheadTerm    = "the term is ahead of the clock"
	drawnTerm    = "the term follows this server's random leap"
	drawnLongAgo = "the term follows this server's random leap, which is no longer recent"
	afterPreVote = "a pre-vote came first"
	handedOver   = "the leader has handed over"
	startedEarly = "the leader has died"

	// The results.
	ignored    = "it does not count"
	itCounts   = "it counts"
	tokensJump = "it counts, and the winner's tokens jump"
	startsOver = "the candidate starts over, in an unused term"
)

var (
	voterSays = []string{saysNothing, saysVerified, saysBestKnown, saysSuspect}
	voterBusy = []string{electing, notElecting}
	ownLog    = []string{ownVerified, ownRestored}
	findings  = []string{noLongerLog, longerLog, longerPromoted, longerAtStandby, fewAnswer}
	waits     = []string{waitBegins, waitIsOver}
	termKinds = []string{ordinaryTerm, freshTerm, aheadTerm, drawnTerm, drawnLongAgo}
)

func TestWhenAPreVoteCounts(t *testing.T) {
	table := []row{
		{situation{steppedDown}, ignored},
		{situation{requestLost}, ignored},
		{situation{refusesTerm}, ignored},
		{situation{refusesLed}, ignored},
		{situation{refusesLog}, ignored},
		{situation{refusesNoLog}, ignored},
		{situation{refusesSilent}, ignored},
		{situation{refusesStandby}, ignored},
		// That leaves a pre-vote that was granted, or that a stale voter has refused.
		{situation{saysNothing}, ignored},
		{situation{electing}, ignored},
		{situation{saysSuspect}, ignored},
		{situation{saysVerified, ownVerified}, itCounts},
		// One of the two is restored, so the candidate asks the members.
		{situation{noLongerLog}, itCounts},
		{situation{longerAtStandby}, itCounts},
		{situation{waitIsOver}, itCounts},
		{situation{longerLog}, ignored},
		{situation{longerPromoted}, ignored},
		{situation{fewAnswer}, ignored},
	}
	replies := []string{
		steppedDown, requestLost, grants,
		refusesTerm, refusesLed, refusesLog, refusesNoLog, refusesSilent, refusesStandby, refusesStale,
	}
	checkTable(t, table, situations(replies, voterSays, voterBusy, ownLog, findings, waits), func(x *scene) string {
		q := x.preVoteRequest()
		result := x.preVote("s1", q)

		given := x.has(grants, refusesStale)
		x.expect("the request is sent", x.sent > 0, !x.has(steppedDown))
		x.expect("the voter is asked whether it counts", x.askedIfCounts > 0, given)
		x.expect("the members are asked", x.askedForLog["s4"] > 0, given || x.has(ownRestored))
		x.expect("the voter is asked why it refuses", x.askedForLog["s1"] > x.askedForLog["s4"],
			x.has(refusesLed, refusesLog, refusesNoLog, refusesSilent, refusesStale))
		voterAgrees := given && x.has(notElecting) && x.has(saysVerified, saysBestKnown)
		judged := x.has(ownRestored) || voterAgrees && x.has(saysBestKnown)
		x.expectWaits(judged)

		// A restored candidate's own doubts do not keep it from noting a stale voter.
		vote := x.node.staleVoters.requestFor("s1", x.voteRequest())
		x.expect("the request for its vote has no id", len(vote.ID) == 0,
			x.has(refusesStale) && (result == itCounts || voterAgrees && x.has(ownRestored)))
		return result
	})
}

// The second pre-vote that counts completes the majority of five.
func TestWhenAPreVoteLeadsToAnUnusedTerm(t *testing.T) {
	const firstVerified, firstRestored, firstIgnored = "the first was verified", "the first was restored", "the first was ignored"
	table := []row{
		{situation{saysSuspect}, ignored},
		{situation{firstIgnored}, itCounts},
		{situation{freshTerm}, itCounts},
		{situation{drawnTerm}, itCounts},
		{situation{ownVerified, firstVerified, saysVerified}, itCounts},
		{situation{ownRestored}, startsOver},
		{situation{firstRestored}, startsOver},
		{situation{saysBestKnown}, startsOver},
	}
	first := map[string]string{firstVerified: saysVerified, firstRestored: saysBestKnown, firstIgnored: saysSuspect}
	all := situations([]string{saysVerified, saysBestKnown, saysSuspect}, []string{firstVerified, firstRestored, firstIgnored}, ownLog, termKinds)
	checkTable(t, table, all, func(x *scene) string {
		q := x.preVoteRequest()
		second := x.situation[0]
		x.situation[0] = first[x.situation[1]]
		x.expect("the first counts", x.preVote("s2", q) == itCounts, !x.has(firstIgnored))
		x.situation[0] = second
		return x.preVote("s1", q)
	})
}

// A voter has answered with a later term, which may be a rival's leap. A restored candidate then wins a pre-vote.
func TestWhenACandidateLeavesTheElectionToARival(t *testing.T) {
	const justNow, aWhileAgo = "it has just learnt of the later term", "the rival has had its time"
	table := []row{
		{situation{ordinaryTerm}, startsOver}, // the rival can use that term too
		{situation{drawnTerm}, itCounts},
		{situation{justNow}, ignored},
		{situation{aWhileAgo}, startsOver},
	}
	all := situations([]string{refusesTerm}, []string{saysVerified}, []string{ownRestored},
		[]string{ordinaryTerm, aheadTerm, drawnTerm}, []string{justNow, aWhileAgo})
	checkTable(t, table, all, func(x *scene) string {
		x.preVote("s3", x.preVoteRequest())
		x.situation[0] = grants
		if x.has(aWhileAgo) {
			time.Sleep(rivalTimeouts * x.node.cfg.ElectionTimeout)
		}
		q := x.preVoteRequest()
		x.preVote("s2", q)
		return x.preVote("s1", q)
	})
}

// Raft adopts the term of whichever answer it reads first, so all answers to one ballot must name the same leap.
func TestABallotLeapsOnce(t *testing.T) {
	all := []situation{{grants, saysVerified, ownRestored, aheadTerm}}
	checkTable(t, []row{{nil, itCounts}}, all, func(x *scene) string {
		q, a := x.preVoteRequest(), new(raft.RequestPreVoteResponse)
		x.preVote("s1", q)
		x.expect("there is an error", transport{x, x.node}.RequestPreVote("s2", "s2:1", q, a) != nil, false)
		x.preVote("s3", q)
		q = x.preVoteRequest()
		q.Term = a.Term + 1
		x.preVote("s2", q)
		return x.preVote("s1", q)
	})
}

func TestWhenAVoteCounts(t *testing.T) {
	table := []row{
		{situation{requestLost}, ignored},
		{situation{refusesTerm}, ignored},
		{situation{refusesStale}, ignored},
		{situation{saysNothing}, ignored},
		{situation{saysSuspect}, ignored},
		{situation{saysVerified, ownVerified}, itCounts},
		{situation{saysVerified, ownRestored}, tokensJump},
		// That leaves a restored voter that finds no newer log.
		{situation{startedEarly}, ignored},
		{situation{handedOver}, tokensJump},
		{situation{afterPreVote, freshTerm}, tokensJump},
		{situation{afterPreVote, drawnTerm}, tokensJump},
		{situation{afterPreVote}, ignored},
	}
	replies, starts := []string{requestLost, grants, refusesTerm, refusesStale}, []string{afterPreVote, handedOver, startedEarly}
	all := situations(replies, voterSays, voterBusy, ownLog, starts, termKinds, []string{noLongerLog, longerLog})
	checkTable(t, table, all, func(x *scene) string {
		q, a := x.voteRequest(), new(raft.RequestVoteResponse)
		err := transport{x, x.node}.RequestVote("s1", "s1:1", q, a)
		jumps := x.node.verification.unverifiedTerm.Load() == q.Term

		x.expect("there is an error", err != nil, x.has(requestLost))
		x.expect("Raft learns of a later term", a.Term > q.Term, x.has(refusesTerm))
		x.expect("the voter is asked whether it counts", x.askedIfCounts > 0, x.has(grants))
		x.expect("the members are asked", len(x.askedForLog) > 0, false)
		x.expectWaits(false)
		switch {
		case !a.Granted:
			x.expect("the winner's tokens jump", jumps, x.has(ownRestored))
			return ignored
		case jumps:
			return tokensJump
		}
		return itCounts
	})
}

// Here s0 is the voter, and answers whether its vote counts.
func TestWhatAVoterSaysOfItsLog(t *testing.T) {
	const distrusted = "its vote does not count"
	table := []row{
		{situation{ownVerified}, saysVerified},
		{situation{ownStarting}, distrusted},
		{situation{noLongerLog}, saysBestKnown},
		{situation{longerAtStandby}, saysBestKnown},
		{situation{waitIsOver}, saysBestKnown},
		{situation{longerLog}, distrusted},
		{situation{longerPromoted}, distrusted},
		{situation{fewAnswer}, distrusted},
	}
	checkTable(t, table, situations([]string{ownVerified, ownRestored, ownStarting}, findings, waits), func(x *scene) string {
		status := x.node.CheckLog(context.Background(), x.node.candidate(candidateEnd.Term, candidateEnd.Index))
		x.expect("the members are asked", len(x.askedForLog) > 0, x.has(ownRestored))
		x.expectWaits(x.has(ownRestored))
		switch status {
		case LogVerified:
			return saysVerified
		case LogBestKnown:
			return saysBestKnown
		}
		return distrusted
	})
}

var candidateEnd = LogEnd{Term: 7, Index: 20}

// scene is a node without goroutines of its own. It also plays all other servers, as the situation says.
type scene struct {
	preVoting // nil: only votes are sent
	situation
	t    *testing.T
	node *Node
	// began is when the scene began. Earlier waits were last renewed just before.
	began time.Time

	mu                  sync.Mutex // guards the rest while a request runs
	sent, askedIfCounts int
	askedForLog         map[ServerID]int
}

// stoppedRaft returns a server that only knows the members: s0 with the given role, four voters and the standby s5.
func stoppedRaft(t *testing.T, own raft.ServerSuffrage) *hraft.Raft {
	var members raft.Configuration
	for i, role := range []raft.ServerSuffrage{own, raft.Voter, raft.Voter, raft.Voter, raft.Voter, raft.Nonvoter} {
		id := raft.ServerID(fmt.Sprint("s", i))
		members.Servers = append(members.Servers, raft.Server{ID: id, Address: raft.ServerAddress(id + ":1"), Suffrage: role})
	}
	c := &cluster{t: t, net: rafttest.NewNetwork()}
	m := c.add("s0")
	c.close()
	entry := &raft.Log{Index: 1, Term: 1, Type: raft.LogConfiguration, Data: raft.EncodeConfiguration(members)}
	if err := errors.Join(m.disk.StoreLog(entry), m.disk.SetUint64([]byte(hraft.StoredTerm), 1)); err != nil {
		t.Fatal(err)
	}
	c.open(m)
	c.close()
	return m.node.raft
}

func newScene(t *testing.T, s situation, r *hraft.Raft) *scene {
	x := &scene{t: t, situation: slices.Clone(s), began: time.Now(), askedForLog: make(map[ServerID]int)}
	cfg := DefaultConfig()
	cfg.ServerID, cfg.Asker, cfg.Wall, cfg.LeaderApplied = "s0", x, time.Now, func() uint64 { return 0 }
	x.node = &Node{
		cfg: cfg, log: testLog(), raft: r, closing: make(chan struct{}),
		ballots: ballots{timeout: cfg.ElectionTimeout, late: make(map[ServerID]lateAnswer)},
	}
	x.node.started.Store(!s.has(ownStarting))
	x.node.yields.Store(s.has(steppedDown))
	x.node.verification.verified.Store(s.has(ownVerified))
	if s.has(startedEarly) {
		x.node.leaderDied.Store(candidateEnd.Term)
	}
	if l := &x.node.leaps; s.has(drawnTerm, drawnLongAgo) {
		l.to, l.at = x.term()-1, x.began
		if s.has(drawnLongAgo) {
			l.at = l.at.Add(-unverifiedTimeouts*cfg.ElectionTimeout - 1)
		}
	}
	if s.has(waitIsOver) {
		for _, wait := range []*reasonToWait{&x.node.verification.longerLog, &x.node.verification.fewVoters} {
			wait.since, wait.last = x.began.Add(-unverifiedTimeouts*cfg.ElectionTimeout), x.began.Add(-time.Millisecond)
		}
	}
	return x
}

func (x *scene) expect(what string, got, want bool) {
	x.t.Helper()
	if got != want {
		x.t.Fatalf("%q: %s: %t, want %t", x.situation, what, got, want)
	}
}

// expectWaits checks which waits were begun or renewed. judged says whether the members' answers were needed.
func (x *scene) expectWaits(judged bool) {
	x.t.Helper()
	v := &x.node.verification
	x.expect("it waits for a longer log", !v.longerLog.last.Before(x.began), judged && x.has(longerLog, longerPromoted))
	x.expect("it waits for a majority", !v.fewVoters.last.Before(x.began), judged && x.has(fewAnswer))
}

func (x *scene) term() uint64 {
	switch {
	case x.has(freshTerm):
		return uint64(x.began.UnixMilli())
	case x.has(aheadTerm, drawnTerm, drawnLongAgo):
		return uint64(x.began.Add(time.Hour).UnixMilli())
	}
	return candidateEnd.Term + 1
}

func (x *scene) preVoteRequest() *raft.RequestPreVoteRequest {
	return &raft.RequestPreVoteRequest{Term: x.term(), LastLogTerm: candidateEnd.Term, LastLogIndex: candidateEnd.Index}
}

func (x *scene) voteRequest() *raft.RequestVoteRequest {
	return &raft.RequestVoteRequest{
		RPCHeader: raft.RPCHeader{ID: []byte("s0"), Addr: []byte("s0:1")},
		Term:      x.term(), LastLogTerm: candidateEnd.Term, LastLogIndex: candidateEnd.Index,
		LeadershipTransfer: x.has(handedOver, startedEarly),
	}
}

// preVote asks for a pre-vote, and returns what Raft makes of the answer.
func (x *scene) preVote(id ServerID, q *raft.RequestPreVoteRequest) string {
	a := new(raft.RequestPreVoteResponse)
	err := transport{x, x.node}.RequestPreVote(id, raft.ServerAddress(id+":1"), q, a)
	synctest.Wait() // for questions whose answers were not needed
	x.expect("there is an error", err != nil, x.has(requestLost))
	x.expect("Raft learns of the voter's later term", a.Term == q.Term+1, x.has(refusesTerm))
	switch {
	case a.Granted && a.Term == q.Term:
		return itCounts
	case a.Granted:
		return fmt.Sprint("it is granted in term ", a.Term)
	case x.has(ordinaryTerm) && a.Term == uint64(time.Now().UnixMilli()), !x.has(ordinaryTerm) && a.Term >= q.Term+leapMin:
		return startsOver
	}
	return ignored
}

func (x *scene) reply(asked uint64) (term uint64, granted bool, err error) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.sent++
	switch {
	case x.has(requestLost):
		return 0, false, rafttest.ErrLost
	case x.has(refusesTerm):
		return asked + 1, false, nil
	}
	return asked, !x.has(refusesLed, refusesLog, refusesNoLog, refusesSilent, refusesStandby, refusesStale), nil
}

func (x *scene) RequestPreVote(_ raft.ServerID, _ raft.ServerAddress, q *raft.RequestPreVoteRequest, a *raft.RequestPreVoteResponse) (err error) {
	a.Term, a.Granted, err = x.reply(q.Term)
	return err
}

func (x *scene) RequestVote(_ raft.ServerID, _ raft.ServerAddress, q *raft.RequestVoteRequest, a *raft.RequestVoteResponse) (err error) {
	a.Term, a.Granted, err = x.reply(q.Term)
	return err
}

func (x *scene) AskTerm(context.Context, ServerID, string) (uint64, error) {
	return 0, rafttest.ErrLost
}

func (x *scene) AskVoter(_ context.Context, id ServerID, _ string, c *Candidate) (Voter, error) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if c == nil {
		x.askedForLog[id]++
		return x.member(id)
	}
	x.askedIfCounts++
	v := Voter{Electing: x.has(electing)}
	switch {
	case x.has(saysVerified):
		v.Log = LogVerified
	case x.has(saysBestKnown):
		v.Log = LogBestKnown
	case x.has(saysSuspect):
		v.Log = LogSuspect
	default:
		return v, rafttest.ErrLost
	}
	return v, nil
}

// member returns what a member says of its log.
func (x *scene) member(id ServerID) (Voter, error) {
	v := Voter{LogEnd: LogEnd{candidateEnd.Term, candidateEnd.Index - 1}, Standby: id == "s5" && !x.has(longerPromoted)}
	switch {
	case id == "s1" && x.has(refusesSilent), id != "s1" && id != "s5" && x.has(fewAnswer):
		return Voter{}, rafttest.ErrLost
	case id == "s1" && x.has(refusesLed):
		v.Leader = "s2"
	case id == "s1" && x.has(refusesLog), id == "s2":
		v.LogEnd = candidateEnd
	case id == "s1" && x.has(refusesNoLog):
		v.LogEnd = LogEnd{}
	case id == "s3" && x.has(longerLog), id == "s5" && x.has(longerPromoted, longerAtStandby):
		v.LogEnd.Index = candidateEnd.Index + 1
	}
	return v, nil
}
