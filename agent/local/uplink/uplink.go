// Package uplink is this agent's end of the link, its one connection to the leader. Two parts of
// the agent share it: package session for the sessions of this host's processes, and package plain
// for requests without a session.
//
// Package uplink numbers the requests, to route each answer to the part that asked. It never
// resends: after a reconnect, each part decides what to resend. A [Delivery] says where one request
// is, and a [Pacer] holds a part's acquires back while the leader is busy.
//
// Locks: each part has a mutex of its own, and guards its [Requests] with it. A part may send while
// it holds its mutex. Sending locks the link's queue, which is last in the lock order. No part
// calls another part while it holds its mutex.
package uplink

import (
	"iter"
	"maps"
	"sync/atomic"

	"github.com/raftlock/raftlock/agent/link"
	"github.com/raftlock/raftlock/agent/link/linkpb"
)

// Sender queues frames for the leader; agent/local/route/sender.go implements it. Send never blocks. If
// the link has ended, the frame is lost, and a call of LinkDown follows.
type Sender interface {
	Send(*link.Up)
}

// Link is one link to the leader.
type Link struct {
	Sender
	// LeaderID is the leader's server id. Hops is how many connections away the leader is (0: this
	// agent leads). Both are used only in traces.
	LeaderID string
	Hops     int

	lastID atomic.Uint64 // the number of the newest request, of any part
}

// Part is a part of the agent that sends requests over the link. Its methods are called
// from one goroutine.
type Part interface {
	// LinkUp begins a new link. The part sends again whatever was not answered on older
	// links.
	LinkUp(*Link)
	// LinkDown says that the link has ended. Frames of that link never come after it.
	LinkDown()
	// Receive takes frames from the current link, in order. Every part gets all frames,
	// and ignores those that are for other parts.
	Receive([]*link.Down)
}

// Parts are all parts that use the link. The earlier ones are called first.
type Parts []Part

// LinkUp begins a new link with all parts.
func (p Parts) LinkUp(l *Link) {
	for _, part := range p {
		part.LinkUp(l)
	}
}

// LinkDown tells all parts that the link has ended.
func (p Parts) LinkDown() {
	for _, part := range p {
		part.LinkDown()
	}
}

// Receive passes frames from the leader to all parts.
func (p Parts) Receive(frames []*link.Down) {
	for _, part := range p {
		part.Receive(frames)
	}
}

// Requests tracks one part's unanswered requests on one link. The part stores a value of type T
// with each request, and gets the value back with the answer. The part's mutex guards its Requests.
type Requests[T any] struct {
	*Link
	unanswered map[uint64]T
}

// RequestsOn returns the requests of one part on a link that has just begun.
func RequestsOn[T any](l *Link) *Requests[T] {
	return &Requests[T]{Link: l, unanswered: make(map[uint64]T)}
}

// Propose gives a proposal its request id, and sends it to the leader.
func (r *Requests[T]) Propose(p *linkpb.Propose, note T) (id uint64) {
	id = r.add(note)
	p.Id = id
	r.Send(&link.Up{Frame: &linkpb.Up_Propose{Propose: p}})
	return id
}

// Query sends a read.
func (r *Requests[T]) Query(q *linkpb.Query, note T) {
	id := r.add(note)
	r.Send(&link.Up{Frame: &linkpb.Up_Query{Query: &linkpb.Query{Id: id, Stale: q.Stale, Upkeep: q.Upkeep, Counts: q.Counts, Query: q.Query}}})
}

func (r *Requests[T]) add(note T) (id uint64) {
	id = r.lastID.Add(1)
	r.unanswered[id] = note
	return id
}

// Answered removes a request, and returns the value stored with it. It returns false if this part
// has no unanswered request with that id.
func (r *Requests[T]) Answered(id uint64) (note T, ok bool) {
	note, ok = r.unanswered[id]
	delete(r.unanswered, id)
	return note, ok
}

// All returns the values stored with the unanswered requests, in no order.
func (r *Requests[T]) All() iter.Seq[T] { return maps.Values(r.unanswered) }

// Unanswered returns how many requests were not answered yet.
func (r *Requests[T]) Unanswered() int { return len(r.unanswered) }
