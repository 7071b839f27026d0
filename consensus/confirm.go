package consensus

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// This file confirms leadership with a quorum. The library's raft.VerifyLeader is not enough, for
// two reasons (no upstream issues):
//
//   - It counts the answers of non-voters (TestConfirmCountsVotersOnly).
//   - It counts answers to messages that were sent before the call. A successor may have
//     committed entries since then (TestConfirmCountsNewAnswersOnly).
//
// The library's leader lease is no proof either: it only says that the voters answered a
// while ago. So the leader's agent asks the agents of the voters itself. (Probe calls
// VerifyLeader, but only to see whether raft's main loop answers.)

// askPause is the retry delay for a voter that failed or answered with a different term.
const askPause = 50 * time.Millisecond

// reservePause is how long Confirm waits for the fastest voters before it asks the remaining ones
// too. Most answers arrive sooner, and Raft's timeouts are much longer.
const reservePause = 10 * time.Millisecond

// confirmer batches calls of Confirm into rounds, each of which asks the voters for their term. Callers
// that arrive during a round share the next. It starts when that round has ended, or sooner if the
// voters are far apart (far.go).
type confirmer struct {
	// Only confirmRounds uses lanes and lane, the index of the next round's lane.
	lanes [overlapMax]confirmLane
	lane  int
	// failed is true if the last round has failed.
	failed atomic.Bool

	mu      sync.Mutex // guards the fields below
	next    *confirmRound
	running bool
}

// confirmLane runs one round at a time. Only that round uses askers and quick.
type confirmLane struct {
	last *confirmRound
	// askers has a channel for each server asked so far, served by one goroutine each. A hung voter
	// therefore has at most one request in flight for each lane.
	askers map[ServerID]chan termQuestion
	// quick has the voters that answered first in the last successful round.
	quick map[ServerID]bool
}

// termQuestion is a request to ask one voter for its term. If the term matches the leader's, the
// voter's id is sent on yes.
type termQuestion struct {
	ctx context.Context // ends with the round
	to  Server
	yes chan<- ServerID
}

type confirmRound struct {
	done chan struct{}
	err  error // set before done is closed; read it only after that
}

// Confirm proves that this leadership still existed at some time after the call: no
// successor can have been elected before that time. It does not prove that this node
// still leads when Confirm returns.
//
// Errors: ErrNotLeading (the leadership has ended), ErrNoQuorum (too few voters said yes
// within ConfirmTimeout), or the error of ctx. Safe to repeat.
func (l *Leadership) Confirm(ctx context.Context) error { return l.BeginConfirm().Wait(ctx) }

// Confirmation is a caller's place in a confirm round.
type Confirmation struct {
	leadership *Leadership
	asked      time.Time
	round      *confirmRound // nil if the leadership had ended
}

// BeginConfirm is like Confirm, but does not block. It joins the next round, and Wait returns the result.
func (l *Leadership) BeginConfirm() Confirmation {
	return Confirmation{leadership: l, asked: time.Now(), round: l.nextRound()}
}

// Wait returns nil if the leadership still existed at some time after BeginConfirm. Its errors are those of Confirm.
func (c Confirmation) Wait(ctx context.Context) error {
	l := c.leadership
	err := l.awaitConfirm(ctx, c.round)
	if confirmed := l.node.cfg.Confirmed; confirmed != nil && err == nil {
		confirmed(l.term, time.Since(c.asked))
	}
	return err
}

// SameRound reports whether the result of c's Wait also holds for other.
func (c Confirmation) SameRound(other Confirmation) bool { return c.round == other.round }

// ConfirmFails reports whether the last attempt to prove this leadership has failed.
func (l *Leadership) ConfirmFails() bool { return l.confirms.failed.Load() }

func (l *Leadership) awaitConfirm(ctx context.Context, r *confirmRound) error {
	if r == nil {
		return ErrNotLeading
	}
	select {
	case <-r.done:
		return r.err
	case <-ctx.Done():
		return ctx.Err()
	case <-l.ctx.Done():
		return ErrNotLeading
	}
}

// nextRound returns the next confirm round. The caller must not join a running round, whose
// requests were sent before it arrived.
func (l *Leadership) nextRound() *confirmRound {
	c := &l.confirms
	c.mu.Lock()
	defer c.mu.Unlock()
	if l.ctx.Err() != nil {
		return nil
	}
	if !c.running {
		if !l.node.spawn(l.confirmRounds) {
			return nil
		}
		c.running = true
	}
	if c.next == nil {
		c.next = &confirmRound{done: make(chan struct{})}
	}
	return c.next
}

// confirmRounds starts one round after another, as long as a caller waits for one.
func (l *Leadership) confirmRounds() {
	c := &l.confirms
	for {
		lane := &c.lanes[c.lane]
		if lane.last != nil {
			<-lane.last.done
		}
		c.mu.Lock()
		r := c.next
		c.next = nil
		if r == nil {
			c.running = false
			c.mu.Unlock()
			return
		}
		c.mu.Unlock()
		lane.last = r
		if !l.Far() || !l.node.spawn(func() { l.runConfirm(lane, r) }) {
			l.runConfirm(lane, r)
			continue
		}
		c.lane = (c.lane + 1) % overlapMax
		time.Sleep(max(gapMin, l.distance.roundTrip()/overlapMax))
	}
}

func (l *Leadership) runConfirm(lane *confirmLane, r *confirmRound) {
	begun := time.Now()
	if r.err = l.prove(lane); r.err == nil {
		l.distance.add(time.Since(begun))
	}
	l.confirms.failed.Store(r.err != nil)
	close(r.done)
}

func (l *Leadership) prove(lane *confirmLane) error {
	ctx, cancel := context.WithTimeout(l.ctx, l.node.cfg.ConfirmTimeout)
	defer cancel()
	for {
		servers, err := l.node.Servers()
		if err != nil {
			return err
		}
		if err := l.ask(ctx, lane, servers); err != nil {
			return err
		}
		// Count this server's own vote only now, after the others have answered, and only if it
		// still leads in the same term with the same members.
		now, err := l.node.Servers()
		if err != nil {
			return err
		}
		if !slices.Equal(servers, now) {
			continue
		}
		if l.node.raft.State() != raft.Leader {
			return ErrNotLeading
		}
		if l.node.raft.CurrentTerm() != l.term || l.node.raft.Failed() != nil {
			return ErrNotLeading
		}
		return nil
	}
}

// ask returns nil once a majority of the voters has confirmed the term. If this server is a voter,
// ask counts it without checking; prove checks it afterwards.
//
// To save CPU time, ask starts with the voters that answered first in the last round. They are a
// majority unless one has failed since.
func (l *Leadership) ask(ctx context.Context, lane *confirmLane, servers []Server) error {
	need, others := l.votersToAsk(servers)
	// Cancel unanswered requests on return.
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var first, reserve []Server
	for _, s := range others {
		if lane.quick[s.ID] {
			first = append(first, s)
		} else {
			reserve = append(reserve, s)
		}
	}
	if len(first) < need {
		first, reserve = others, nil
	}
	answers := make(chan ServerID, len(others))
	if !l.assign(ctx, lane, first, answers) {
		return ErrNotLeading
	}
	late := time.NewTimer(reservePause)
	defer late.Stop()
	yes := make(map[ServerID]bool, len(others))
	for len(yes) < need {
		select {
		case id := <-answers:
			yes[id] = true
		case <-late.C:
			if !l.assign(ctx, lane, reserve, answers) {
				return ErrNotLeading
			}
		case <-ctx.Done():
			if l.ctx.Err() != nil {
				return ErrNotLeading
			}
			return ErrNoQuorum
		}
	}
	if ctx.Err() != nil { // ends prove's loop even if the members change all the time
		return ErrNoQuorum
	}
	lane.quick = yes
	return nil
}

// votersToAsk returns the voters to ask, and how many of them must say yes.
func (l *Leadership) votersToAsk(servers []Server) (need int, others []Server) {
	voters, self := 0, 0
	for _, s := range servers {
		switch {
		case s.Voter && s.ID == l.node.cfg.ServerID:
			voters, self = voters+1, 1
		case s.Voter:
			voters++
			others = append(others, s)
		}
	}
	if voters == 0 {
		return 1, nil // there is no voter, so nobody can say yes
	}
	return voters/2 + 1 - self, others
}

// assign queues a term request for each voter's goroutine, starting the goroutine if needed. The
// request replaces any still queued from an earlier round. It returns false if the node closes.
func (l *Leadership) assign(ctx context.Context, lane *confirmLane, voters []Server, answers chan<- ServerID) bool {
	for _, to := range voters {
		asker := lane.askers[to.ID]
		if asker == nil {
			asker = make(chan termQuestion, 1)
			if !l.node.spawn(func() { l.askVoter(asker) }) {
				return false
			}
			if lane.askers == nil {
				lane.askers = make(map[ServerID]chan termQuestion)
			}
			lane.askers[to.ID] = asker
		}
		select {
		case <-asker:
		default:
		}
		asker <- termQuestion{ctx, to, answers}
	}
	return true
}

// askVoter sends term requests to one voter, one at a time, until the leadership ends.
func (l *Leadership) askVoter(questions <-chan termQuestion) {
	for {
		select {
		case q := <-questions:
			l.askUntilYes(q)
		case <-l.ctx.Done():
			return
		}
	}
}

// askUntilYes retries until the voter answers with this leader's term, or the request is cancelled.
func (l *Leadership) askUntilYes(q termQuestion) {
	for q.ctx.Err() == nil {
		term, err := l.node.cfg.Asker.AskTerm(q.ctx, q.to.ID, q.to.Address)
		if err == nil && term == l.term {
			q.yes <- q.to.ID
			return
		}
		t := time.NewTimer(askPause)
		select {
		case <-t.C:
		case <-q.ctx.Done():
			t.Stop()
		}
	}
}
