package hraft

import (
	"errors"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// The fault (hashicorp/raft#612, open): replication to a follower can stop for ever,
// although the leader's heartbeats to it look healthy.
//
// When: the leader sends entries in a pipeline, that is, without waiting for the answers
// to earlier ones. If the follower refuses an entry while others are on their way, the
// leader never sends it anything again.
//
// The repair: the inner transport's pipeline is never used. Ours makes ordinary calls side by side,
// so all other repairs apply to them, and a follower of any version understands them. Its first
// failure wakes the sender, which then sends each message alone until one succeeds.
//
// Tests: TestRefusedWritesParkNoFollower, TestNoHandlerNoPipeline, and those in pipeline_test.go.

const (
	// AppendsMax is how many appends can be on their way to one follower, besides a heartbeat.
	AppendsMax = 4
	// overlapBytesMax limits an append that overlaps with others. Any of them may be sent again, so
	// together they must fit into what the follower's log keeps after a snapshot (compaction.go).
	overlapBytesMax = snapshotBytesMin / AppendsMax
)

var (
	errBehind = errors.New("the follower is too far behind for a pipeline")
	errBroken = errors.New("an earlier append in the pipeline has failed")
)

// pipeline implements raft.AppendPipeline. One goroutine of raft sends, and another reads answers.
type pipeline struct {
	transport transport
	id        raft.ServerID
	to        raft.ServerAddress

	sent     [AppendsMax]*sentAppend // the last appends, oldest first; only the sender uses it
	repeated atomic.Bool             // an append has to be sent again
	answers  chan raft.AppendFuture
	broken   chan struct{} // closed when an append has failed for good
	closed   chan struct{}
}

// sentAppend implements raft.AppendFuture.
type sentAppend struct {
	q     *raft.AppendEntriesRequest
	a     *raft.AppendEntriesResponse
	start time.Time
	large bool
	done  chan struct{} // closed when raft knows that this append, and all before it, have succeeded
}

func (s *sentAppend) Error() error                          { return nil } // raft gets only those that were answered
func (s *sentAppend) Start() time.Time                      { return s.start }
func (s *sentAppend) Request() *raft.AppendEntriesRequest   { return s.q }
func (s *sentAppend) Response() *raft.AppendEntriesResponse { return s.a }

// AppendEntriesPipeline makes a pipeline if Hooks.Far says so. Otherwise raft sends each message
// alone, and asks again after it.
func (t transport) AppendEntriesPipeline(id raft.ServerID, to raft.ServerAddress) (raft.AppendPipeline, error) {
	if !t.of.hooks.Far() {
		return nil, raft.ErrPipelineReplicationNotSupported
	}
	p := &pipeline{
		transport: t, id: id, to: to,
		answers: make(chan raft.AppendFuture), broken: make(chan struct{}), closed: make(chan struct{}),
	}
	none := &sentAppend{done: make(chan struct{})}
	close(none.done)
	for i := range p.sent {
		p.sent[i] = none
	}
	return p, nil
}

func (p *pipeline) Consumer() <-chan raft.AppendFuture { return p.answers }

func (p *pipeline) Close() error {
	close(p.closed)
	return nil
}

// AppendEntries waits until the pipeline has room, and starts an append. An error ends the pipeline.
func (p *pipeline) AppendEntries(q *raft.AppendEntriesRequest, a *raft.AppendEntriesResponse) (raft.AppendFuture, error) {
	// In a pipeline, raft sends only one append for each new entry or CommitTimeout. A follower that
	// is thousands of entries behind would need minutes.
	bytes := bytesOf(q.Entries)
	if len(q.Entries) >= entriesMax || bytes > appendBytesMax {
		return nil, errBehind
	}
	s := &sentAppend{q: q, a: a, large: bytes > overlapBytesMax, done: make(chan struct{})}
	awaited, before := p.sent[0], p.sent[AppendsMax-1]
	if s.large || before.large {
		awaited = before
	}
	if !p.succeeds(awaited) {
		return nil, errBroken
	}
	// A new append would overtake one that is repeated, and so would the next one, without end.
	if p.repeated.Swap(false) && !p.succeeds(before) {
		return nil, errBroken
	}
	s.start = time.Now()
	if !p.transport.of.hooks.Go(func() { p.exchange(s, before) }) {
		return nil, raft.ErrRaftShutdown
	}
	copy(p.sent[:], p.sent[1:])
	p.sent[AppendsMax-1] = s
	return s, nil
}

// succeeds waits for an append, and returns false if it or an earlier one has failed.
func (p *pipeline) succeeds(s *sentAppend) bool {
	select {
	case <-s.done:
		return true
	case <-p.broken:
		return false
	}
}

// exchange sends an append, and gives raft the answer after that of the append before it.
func (p *pipeline) exchange(s, before *sentAppend) {
	t := p.transport
	err := t.preVoting.AppendEntries(p.id, p.to, s.q, s.a)
	failed := err != nil || !s.a.Success
	if failed {
		p.repeated.Store(true)
	}
	select {
	case <-before.done:
	case <-p.closed:
		return
	}
	if failed { // it may only have overtaken the append before it
		err = t.sendUntilAnswered(p.id, p.to, s.q, s.a)
	}
	if err == nil {
		err = t.of.answeredEntries(s.q.Entries)
	}
	if err != nil || !s.a.Success {
		close(p.broken) // only once, because later appends wait for s.done
	}
	if err != nil {
		return // raft would take any answer for a sign of life
	}
	select {
	case p.answers <- s:
		if s.a.Success {
			close(s.done)
		}
	case <-p.closed:
	}
}

func bytesOf(entries []*raft.Log) (bytes int64) {
	for _, l := range entries {
		bytes += sizeOf(l)
	}
	return bytes
}
